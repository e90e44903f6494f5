package autoscale

import (
	"cmp"
	"time"
)

// OfferAfter is how long a pool may lack workers before pools of equal preference get its jobs too.
const OfferAfter = 10 * time.Second

// FallbackAfter is the same for lower preferences, given spec.autoscaling.fallbackAfterSeconds.
func FallbackAfter(seconds int32) time.Duration {
	return cmp.Or(time.Duration(seconds)*time.Second, 2*time.Minute)
}

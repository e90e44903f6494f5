package pgconfig

import (
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestTheConnectionStringOverridesThePoolsDefaults(t *testing.T) {
	type pool struct {
		Max         int32
		Idle, Check time.Duration
	}
	for connString, want := range map[string]pool{
		"host=db.invalid":                  {4, 10 * time.Second, 15 * time.Second},
		"host=db.invalid pool_min_conns=6": {6, 10 * time.Second, 15 * time.Second},
		"postgres://db.invalid?pool_max_conns=9&pool_max_conn_idle_time=30m&pool_health_check_period=1m": {9, 30 * time.Minute, time.Minute},
	} {
		config, _, err := Parse(connString, errors.New("invalid"))
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, pool{config.MaxConns, config.MaxConnIdleTime, config.HealthCheckPeriod}); diff != "" {
			t.Errorf("%s (-want +got):\n%s", connString, diff)
		}
	}
}

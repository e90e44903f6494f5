package batches

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"
)

const phone = `{"phone":"+15550142"}`

var phoneHash = fmt.Sprintf("%x", sha256.Sum256([]byte(phone)))[:24]

func TestOnlyAnSDKsIDHasAHashedEnd(t *testing.T) {
	for id, want := range map[string]int{
		"batches/may|may-" + phoneHash + "-0": 26,
		"|ann|may|" + phoneHash + "-12":       27,
		phoneHash + "-1":                      26,
		phoneHash:                             0,
		phoneHash + "-":                       0,
		"507f1f77bcf86cd799439011-1":          0,
		"order-17":                            0,
	} {
		if got := HashedEnd(id, []byte(phone)); got != want {
			t.Errorf("%s: got %d, want %d", id, got, want)
		}
	}
}

func FuzzHashedEnd(f *testing.F) {
	f.Add("may-"+phoneHash+"-0", []byte(phone))
	f.Fuzz(func(t *testing.T, id string, payload []byte) {
		end := id[len(id)-HashedEnd(id, payload):]
		if hash := fmt.Sprintf("%x", sha256.Sum256(payload)); end != "" && !strings.HasPrefix(end, hash[:24]+"-") {
			t.Errorf("%q is not made of %s", end, hash)
		}
	})
}

// memberID submits the member that an SDK makes of phone, and returns the id under which it is stored.
func (f *flow) memberID(batch string) string {
	sent := "m-" + phoneHash + "-0"
	s := submission("ann", batch, false, sent)
	s.FanOut = true
	s.Jobs[0].HashedEnd = HashedEnd(sent, []byte(phone))
	intent := f.announce(s)
	id, renamed := intent.IDs[sent]
	if !renamed {
		id = sent
	}
	f.must(intent.Finish(f.t.Context(), []Job{f.store("ann", id, false)}, false))
	return id
}

func TestAMembersIDIsSecretAndLasts(t *testing.T) {
	withFlow(t, func(f *flow) {
		first, other := f.memberID("may"), f.memberID("june")
		f.unnoticed(func() {})
		if again := f.memberID("may"); again != first || f.get(may).Size != 1 {
			f.t.Errorf("a repeat of %s is %s", first, again)
		}
		if first == other || strings.Contains(first, phoneHash[:8]) || !strings.HasPrefix(first, "m-") {
			f.t.Errorf("two batches have the ids %s and %s", first, other)
		}
	})
}

func TestABatchOfAnEarlierReleaseKeepsItsIDs(t *testing.T) {
	plain := "m-" + phoneHash + "-0"
	for name, begin := range map[string]func(*flow){
		"a member": func(f *flow) { f.submit("may", false, plain) },
		"a job that had not joined yet": func(f *flow) {
			f.announce(submission("ann", "may", false, plain))
			f.store("ann", plain, false)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withFlow(t, func(f *flow) {
				begin(f)
				f.unnoticed(func() {})
				if id := f.memberID("may"); id != plain || f.get(may).Size != 1 {
					f.t.Errorf("the repeat is %s, and the batch has %d members", id, f.get(may).Size)
				}
			})
		})
	}
}

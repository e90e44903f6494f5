package fencing

import (
	"crypto/sha256"
	"strconv"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/runtime/transport"
)

func hashOf(n int) [sha256.Size]byte { return sha256.Sum256([]byte(strconv.Itoa(n))) }

func TestGrantsAreWrittenSeldomAndDroppedInTime(t *testing.T) {
	var saves []time.Duration
	g := newGrantStore(func(within time.Duration) { saves = append(saves, within) })
	start := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	for i := range 20 { // a submitter at work is confirmed every half a minute
		g.confirm(hashOf(1), grant{At: start.Add(time.Duration(i) * 30 * time.Second)})
	}
	if want := []time.Duration{saveChangeWithin, saveChangeWithin}; !cmp.Equal(saves, want) {
		t.Errorf("ten minutes of confirmations schedule the saves %v, want %v", saves, want)
	}
	g.confirm(hashOf(2), grant{At: start})
	g.remove(hashOf(2))
	g.remove(hashOf(3)) // never given
	if want := []time.Duration{saveChangeWithin, saveChangeWithin, saveChangeWithin, saveRemovalWithin}; !cmp.Equal(saves, want) {
		t.Errorf("saves %v, want %v", saves, want)
	}
	if kept := g.pruneAndList(start.Add(maxGrantAge)); len(kept) != 1 || !kept[0].At.Equal(start.Add(5*time.Minute)) {
		t.Errorf("kept %v, want what was confirmed at five minutes", kept)
	}
	if kept := g.pruneAndList(start.Add(maxGrantAge + 5*time.Minute)); len(kept) != 0 || len(g.confirmed) != 0 {
		t.Errorf("kept %v and %d in memory after their hour", kept, len(g.confirmed))
	}
}

func TestTheNewestGrantsAreKept(t *testing.T) {
	g := newGrantStore(func(time.Duration) {})
	start := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	for i := range maxGrants + 10 {
		g.confirm(hashOf(i), grant{At: start.Add(time.Duration(i) * time.Second)})
	}
	kept := g.pruneAndList(start.Add(maxGrants * time.Second))
	if len(kept) != maxGrants || len(g.confirmed) != maxGrants {
		t.Fatalf("kept %d, and %d in memory, want %d", len(kept), len(g.confirmed), maxGrants)
	}
	if first, _ := kept[0].permission(); first != hashOf(maxGrants+9) {
		t.Error("the newest is not the first")
	}
	if _, there := g.confirmed[hashOf(9)]; there {
		t.Error("the tenth oldest is still there")
	}
	if !cmp.Equal(kept, g.pruneAndList(start.Add(maxGrants*time.Second))) {
		t.Error("the same grants are not kept in the same order")
	}
}

// The answers to an access review and to a token review come in either order.
func TestARevokedTokenKeepsNoGrant(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	for _, verb := range transport.Verbs() {
		g := newGrantStore(func(time.Duration) {})
		g.confirm(permissionDigest(verb, "yes first"), grant{At: now})
		g.revokeToken("yes first")
		g.revokeToken("yes last")
		g.confirm(permissionDigest(verb, "yes last"), grant{At: now})
		if kept := g.pruneAndList(now); len(kept) != 0 {
			t.Errorf("%s: kept %v", verb, kept)
		}
	}
}

func TestAWithdrawnGrantCanBeGivenAgain(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	g := newGrantStore(func(time.Duration) {})
	g.confirm(hashOf(1), grant{At: now})
	g.remove(hashOf(1))
	g.confirm(hashOf(1), grant{At: now})
	if kept := g.pruneAndList(now); len(kept) != 1 {
		t.Errorf("kept %v, want the one", kept)
	}
}

func TestABadKeyIsNoGrant(t *testing.T) {
	for _, text := range []string{"", "xy", "ab", "zz" + grant{}.Key} {
		if _, ok := (grant{Key: text}).permission(); ok {
			t.Errorf("%q is taken for a hash", text)
		}
	}
}

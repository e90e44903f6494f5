package certs

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/events"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/test/builders"
)

// publisherFixture is a cluster with an external issuer, the namespace media with a server, and the
// namespaces front, other and home without one.
type publisherFixture struct {
	*externalFixture
	publisher *Publisher
	recorder  *events.FakeRecorder
}

var publishingNamespaces = []string{"front", "home", "media", "other"}

func newPublisherFixture(t *testing.T, subscribers Subscribers) *publisherFixture {
	t.Helper()
	p := &publisherFixture{externalFixture: newExternalFixture(t), recorder: events.NewFakeRecorder(10)}
	p.must(v1alpha1.AddToScheme(p.c.Scheme()))
	subscribers.Cache, subscribers.Home = p.c, "home"
	p.issuer.Subscribers = &subscribers
	p.publisher = &Publisher{Issuer: p.issuer, Direct: p.c, Recorder: p.recorder}
	for _, name := range publishingNamespaces {
		p.must(p.c.Create(t.Context(), &corev1.Namespace{Name: name}))
	}
	p.labelFront(map[string]string{v1alpha1.LabelCAFrom: "media"})
	return p
}

func (p *publisherFixture) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *publisherFixture) labelFront(labels map[string]string) {
	p.t.Helper()
	p.must(p.c.Update(p.t.Context(), &corev1.Namespace{Name: "front", Labels: labels}))
}

// publish reconciles every namespace and returns those that have a bundle.
func (p *publisherFixture) publish() (namespaces []string) {
	p.t.Helper()
	for _, name := range publishingNamespaces {
		_, err := p.publisher.Reconcile(p.t.Context(), ctrl.Request{Name: name})
		p.must(err)
		if len(p.rootNames(name)) > 0 {
			namespaces = append(namespaces, name)
		}
	}
	return namespaces
}

func (p *publisherFixture) rootNames(namespace string) (names []string) {
	p.t.Helper()
	text, err := p.issuer.readBundle(p.t.Context(), namespace)
	p.must(err)
	for _, root := range parseRoots(text) {
		names = append(names, root.Subject.CommonName)
	}
	return names
}

func TestPublisherChoosesNamespaces(t *testing.T) {
	for name, tc := range map[string]struct {
		subscribers Subscribers
		want        []string
	}{
		"cluster-wide":            {Subscribers{}, []string{"front", "home"}},
		"label is not watched":    {Subscribers{Watched: []string{"other"}}, []string{"home"}},
		"source is not watched":   {Subscribers{Watched: []string{"front"}}, []string{"front", "home"}},
		"confined ignores labels": {Subscribers{Watched: []string{"other"}, Confined: true}, []string{"home", "other"}},
	} {
		t.Run(name, func(t *testing.T) {
			if diff := cmp.Diff(tc.want, newPublisherFixture(t, tc.subscribers).publish()); diff != "" {
				t.Errorf("namespaces with a bundle (-want +got):\n%s", diff)
			}
		})
	}
}

func TestBundleStaysWhileALabelOrAFlowNeedsIt(t *testing.T) {
	p := newPublisherFixture(t, Subscribers{})
	p.publish()
	p.must(p.issuer.Forget(t.Context(), "front", "a"))
	if len(p.rootNames("front")) == 0 {
		t.Error("the last flow took the bundle of a labelled namespace with it")
	}
	flow := builders.MakeFlow("a", "front").Obj()
	p.must(p.c.Create(t.Context(), flow))
	p.labelFront(nil)
	if !slices.Contains(p.publish(), "front") {
		t.Error("removing the label deleted the bundle of a flow")
	}
	p.must(p.c.Delete(t.Context(), flow))
	if slices.Contains(p.publish(), "front") {
		t.Error("the bundle stayed without a label or a flow")
	}
}

func TestSubscriberFollowsTheIssuerOfItsSource(t *testing.T) {
	p := newPublisherFixture(t, Subscribers{})
	p.runFor(10 * time.Second)
	p.publish()
	own := p.issuer.Authority.keyring().current.cert.Subject.CommonName
	if diff := cmp.Diff([][]string{p.rootNames("media"), {own}}, [][]string{p.rootNames("front"), p.rootNames("home")}); diff != "" || len(p.rootNames("front")) != 2 {
		t.Errorf("roots of front and home (-want +got):\n%s", diff)
	}
	p.must(p.issuer.Forget(t.Context(), "media", "a"))
	p.publish()
	if diff := cmp.Diff([]string{own}, p.rootNames("front")); diff != "" {
		t.Errorf("roots after the source lost its server (-want +got):\n%s", diff)
	}
}

func TestPublisherLeavesBundlesOfOthersAlone(t *testing.T) {
	p := newPublisherFixture(t, Subscribers{Watched: []string{"front"}})
	p.publish()
	otherInstall, byHand := emptyBundle("home"), emptyBundle("front")
	p.must(p.c.Get(t.Context(), client.ObjectKeyFromObject(otherInstall), otherInstall))
	otherInstall.Annotations[annotationPublisher], otherInstall.Data = "home/other-ca", nil
	p.must(p.c.Update(t.Context(), otherInstall))
	p.must(p.c.Update(t.Context(), byHand))
	if got := p.publish(); got != nil {
		t.Errorf("overwrote the ConfigMaps in %v", got)
	}
	if len(p.recorder.Events) != 1 || !strings.Contains(<-p.recorder.Events, "delete it to have it replaced") {
		t.Error("want one Event with the remedy for the copy made by hand")
	}
}

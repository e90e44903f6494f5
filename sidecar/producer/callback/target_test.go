package callback

import (
	"context"
	"crypto/tls"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	. "github.com/onsi/gomega"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/transport/transporttest"
)

const (
	joinURL  = "https://join-intake/v1/flows/join/jobs"
	joinHost = "join-intake.shop.svc"
)

// intake stands for the intake of the flow join.
type intake struct {
	*httptest.Server
	status   int
	requests chan *http.Request
}

func newIntake(t *testing.T) *intake {
	i := &intake{status: http.StatusCreated, requests: make(chan *http.Request, 10)}
	i.Server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Location", "/elsewhere")
		w.WriteHeader(i.status)
		i.requests <- r
	}))
	i.Config.ErrorLog = log.New(io.Discard, "", 0)
	t.Cleanup(i.Close)
	return i
}

// serveTLS starts the intake with a certificate for name, and returns a function that posts to it.
func (i *intake) serveTLS(t *testing.T, issuer *transporttest.Authority, name string, intakes Intakes) func() answer {
	certFile, keyFile := issuer.Issue(t, name)
	i.TLS = transporttest.WithCertificate(t, &tls.Config{MinVersion: tls.VersionTLS13}, certFile, keyFile)
	i.StartTLS()
	s := New(Options{Namespace: "shop", Flow: "pages", Token: "static", Intakes: intakes})
	to := newTarget(joinURL, s.options)
	to.client.Transport.(*http.Transport).DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, i.Listener.Addr().String())
	}
	return func() answer { return s.post(t.Context(), to, nil, queue.Callback{Status: queue.StatusConfirmed}, nil) }
}

func TestAFlowGetsTheProducersCurrentToken(t *testing.T) {
	g, ca, token, i := NewWithT(t), transporttest.NewAuthority(t), transporttest.TokenFile(t, "first"), newIntake(t)
	post := i.serveTLS(t, ca, joinHost, Intakes{CAFile: ca.CAFile(), TokenFile: token})
	g.Expect(post()).To(BeZero())
	first := <-i.requests
	g.Expect(first.Host + first.URL.Path).To(Equal(joinHost + "/v1/flows/join/jobs"))
	g.Expect(first.Header.Values("Authorization")).To(ConsistOf("Bearer first"))

	g.Expect(os.WriteFile(token, []byte("second"), 0o600)).To(Succeed())
	g.Expect(post()).To(BeZero())
	g.Expect((<-i.requests).Header.Values("Authorization")).To(ConsistOf("Bearer second"))

	g.Expect(os.Remove(token)).To(Succeed())
	g.Expect(post().err).To(MatchError(ContainSubstring("reading the producer's token")))
	g.Expect(i.requests).To(BeEmpty())
}

func TestAnUnverifiedIntakeGetsNoRequest(t *testing.T) {
	g, ca := NewWithT(t), transporttest.NewAuthority(t)
	for name, issuer := range map[string]*transporttest.Authority{"join-intake.other.svc": ca, joinHost: transporttest.NewAuthority(t)} {
		i := newIntake(t)
		post := i.serveTLS(t, issuer, name, Intakes{CAFile: ca.CAFile(), TokenFile: transporttest.TokenFile(t, "own")})
		g.Expect(post().err).To(MatchError(ContainSubstring("certificate")))
		g.Expect(i.requests).To(BeEmpty())
	}
}

func TestAnswersOfAFlow(t *testing.T) {
	g, ca := NewWithT(t), transporttest.NewAuthority(t)
	for status, remedy := range map[int]string{
		http.StatusOK:                    "", // a repeat
		http.StatusUnprocessableEntity:   "", // a repeat with another body
		http.StatusTemporaryRedirect:     "check the status of flow join",
		http.StatusForbidden:             "pages-producer",
		http.StatusRequestEntityTooLarge: "spec.payload.maxBytes",
		http.StatusTooManyRequests:       "check the status of flow join",
		http.StatusServiceUnavailable:    "check the status of flow join",
	} {
		i := newIntake(t)
		i.status = status
		got := i.serveTLS(t, ca, joinHost, Intakes{CAFile: ca.CAFile(), TokenFile: transporttest.TokenFile(t, "own")})()
		g.Expect(got.err == nil).To(Equal(remedy == ""), "status %d: %v", status, got.err)
		g.Eventually(i.requests).Should(HaveLen(1))
		if remedy != "" {
			g.Expect(got.remedy).To(ContainSubstring(remedy))
		}
	}
}

func TestAFlowOfARunTakesItsOwnBatchesThroughTheSocket(t *testing.T) {
	g, i := NewWithT(t), newIntake(t)
	socket := filepath.Join(testkit.SocketDir(t), "s")
	listener, err := new(net.ListenConfig).Listen(t.Context(), "unix", socket)
	g.Expect(err).NotTo(HaveOccurred())
	g.Expect(i.Listener.Close()).To(Succeed())
	i.Listener = listener
	i.Start()
	s := New(Options{Flow: "join", Token: "static", Intakes: Intakes{Socket: socket}})
	g.Expect(s.post(t.Context(), newTarget(joinURL, s.options), nil, queue.Callback{Status: queue.StatusBatchCompleted}, nil)).To(BeZero())
	g.Expect((<-i.requests).Header).NotTo(HaveKey("Authorization"))
}

func TestAFlowKeepsTheOutcomesOfJobsThatItWouldSendToItself(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		f := &fixture{Sender: New(Options{Flow: "join", Intakes: Intakes{Socket: filepath.Join(testkit.SocketDir(t), "absent")}})}
		f.SetReceiver(Receiver{URL: joinURL})
		go f.Run(t.Context(), f)
		f.finish("job", 3)
		f.after(time.Minute)
		NewWithT(t).Expect(f.Status()).To(And(
			HaveField("Pending", BeEquivalentTo(3)),
			HaveField("Failure", ContainSubstring("names this flow")),
			HaveField("Remedy", ContainSubstring("name another flow")),
		))
	})
}

func FuzzNewTarget(f *testing.F) {
	for _, seed := range []string{
		joinURL, joinURL + "?wait=confirmed", joinURL + "\n", "http://join-intake/v1/flows/join/jobs", "https://join-intake/v1/flows/other/jobs",
		"https://join-intake.other.svc/v1/flows/join/jobs", "https://join-intake@host.invalid/v1/flows/join/jobs",
		"https://host.invalid/" + joinURL, "https://join-intake:8443/v1/flows/join/jobs",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		to := newTarget(text, Options{Namespace: "shop", Token: "static", Intakes: Intakes{TokenFile: "own"}})
		if to.tokenFile == "" {
			if to.url != text || to.token != "static" || text == joinURL {
				t.Errorf("%q has the target %+v", text, to)
			}
			return
		}
		parsed, err := url.Parse(to.url)
		if err != nil || parsed.Host != to.flow+"-intake.shop.svc" || to.token != "" || strings.Replace(to.url, ".shop.svc", "", 1) != text {
			t.Errorf("%q sends the producer's token to %+v: %v", text, to, err)
		}
	})
}

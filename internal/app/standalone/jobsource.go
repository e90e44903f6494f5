package standalone

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/podbuilder"
	sourceapp "github.com/workpulling/workpulling/internal/app/source"
	"github.com/workpulling/workpulling/internal/app/standalone/manifest"
	"github.com/workpulling/workpulling/internal/base/atomicfile"
	"github.com/workpulling/workpulling/internal/base/textenc"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	jobsource "github.com/workpulling/workpulling/internal/source"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/settings"
	"github.com/workpulling/workpulling/runtime/sharedsecret"
	"github.com/workpulling/workpulling/sidecar/config"
)

// checkJobSource returns why a source cannot run.
func (p *plan) checkJobSource(s manifest.Source) error {
	i := slices.IndexFunc(p.flows, func(f manifest.Flow) bool { return f.Name == s.Spec.Flow && f.Namespace == s.Namespace })
	switch {
	case i < 0:
		return fmt.Errorf("%s: source %s: its flow %s is not in the manifests, in the namespace %s", s.At, s.Name, s.Spec.Flow, s.Namespace)
	case p.flows[i].Spec.Queue.Type == v1alpha1.QueueMemory:
		return fmt.Errorf("%s: source %s: the flow %s keeps its jobs in memory and would lose acknowledged messages; use a Local or PostgreSQL queue",
			s.At, s.Name, s.Spec.Flow)
	}
	p.noteRuntimeEnv(fmt.Sprintf("%s: source %s", s.At, s.Name), s.Spec.Runtime.Env)
	if t := s.Spec.Template; t != nil && len(t.Spec.Containers) > 0 {
		p.notes = append(p.notes, fmt.Sprintf("%s: source %s: the containers of its template run only in a cluster", s.At, s.Name))
	}
	_, err := p.sourceFiles(s)
	return err
}

// sourceFiles returns what the Secret volumes of a source's pod would hold, by relative path.
func (p *plan) sourceFiles(s manifest.Source) (map[string][]byte, error) {
	files := map[string][]byte{}
	var errs []error
	// mount takes a key of a Secret, or all of them if key is empty.
	mount := func(name, key, path string) {
		secret := p.set.Secret(s.Namespace, name)
		switch {
		case name == "":
		case secret == nil:
			errs = append(errs, fmt.Errorf("%s: source %s: the Secret %s is not in the manifests: add it with -f", s.At, s.Name, name))
		case key == "":
			for key, value := range secret.Data {
				if filepath.IsLocal(key) && key == filepath.Base(key) {
					files[filepath.Join(path, key)] = value
				}
			}
		case secret.Data[key] == nil:
			errs = append(errs, fmt.Errorf("%s: source %s: the Secret %s has no key %s", s.At, s.Name, name, key))
		default:
			files[path] = secret.Data[key]
		}
	}
	credentials := s.Spec.CredentialsSecretRef
	mount(credentials.Name, "", "secret")
	if credentials.URLKey != "" {
		mount(credentials.Name, credentials.URLKey, "secret/url")
	}
	mount(s.Spec.CASecretRef.Name, cmp.Or(s.Spec.CASecretRef.Key, settings.DefaultCAKey), "tls/ca.crt")
	mount(s.Spec.ClientCertificateSecretRef.Name, "tls.crt", "tls/tls.crt")
	mount(s.Spec.ClientCertificateSecretRef.Name, "tls.key", "tls/tls.key")
	if len(errs) > 0 {
		return nil, errs[0]
	}
	return files, nil
}

// producerSources are the sources of a flow. The run's token stands for all of them.
func (p *plan) producerSources(flow manifest.Flow) (sources []runtimeconfig.ProducerSource) {
	for _, s := range p.set.Sources {
		if s.Spec.Flow == flow.Name {
			sources = append(sources, runtimeconfig.ProducerSource{
				Name: s.Name, MinJobs: int(s.Spec.ReadAhead.MinJobs), MaxJobs: int(s.Spec.ReadAhead.MaxJobs), Outbox: s.Type() == v1alpha1.SourcePostgreSQL,
			})
		}
	}
	return sources
}

// newJobSource makes the loop of a source's pod.
func (r *run) newJobSource(s manifest.Source) (*jobsource.Loop, error) {
	files, err := r.plan.sourceFiles(s)
	if err != nil {
		return nil, err
	}
	dir := r.data.run("sources", s.Namespace, s.Name)
	err = os.RemoveAll(dir) // an earlier run may have had other keys
	for path, content := range files {
		err = errors.Join(err, writeConnection(filepath.Join(dir, filepath.Dir(path)), filepath.Base(path), string(content)))
	}
	if err != nil {
		return nil, fmt.Errorf("preparing the source %s: %w", s.Name, err)
	}
	document := podbuilder.SourceDocument(s.JobSource)
	document.ProducerAddress, document.ProducerHost = r.producers[s.Spec.Flow].Address(), sharedsecret.ServerName
	consumerFile := filepath.Join(r.data.dir, "sources", s.Namespace, s.Name, "consumer")
	used, err := os.ReadFile(consumerFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("reading which consumer the source %s has used: %w", s.Name, err)
	}
	document.UsedConsumer = strings.TrimSpace(string(used))
	return sourceapp.NewLoop(sourceapp.Options{
		OnConsumer: func(c jobsource.Consumer) { r.keepConsumer(s.Name, consumerFile, c) },
		Log:        r.Log.WithValues("source", s.Name), Pod: runtimeconfig.SourceName(s.Name),
		SecretDir: filepath.Join(dir, "secret"), TLSDir: filepath.Join(dir, "tls"),
		CAFile: r.secretFile(sharedsecret.CAFile), TokenFile: r.data.run("token"),
	}, config.Document[runtimeconfig.Source]{Value: document}), nil
}

// keepConsumer records a source's consumer for later runs, as status.consumer does in a cluster.
func (r *run) keepConsumer(source, file string, c jobsource.Consumer) {
	if c.Created {
		r.Screen.say("Source %s %s", source, textenc.Printable(flowstate.ConsumerCreated(c.Name, c.Pending)))
	}
	if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), atomicfile.Write(file, []byte(c.Name+"\n"), 0o600)); err != nil {
		r.Screen.warn("source %s: a later run cannot tell whether its consumer was lost: %v", source, err)
	}
}

// SourceStatus is one JobSource of a flow.
type SourceStatus struct {
	Name    string `json:"name"`
	Reason  string `json:"reason"`
	Message string `json:"message,omitempty"`
	// Depth is absent while it is unknown.
	Depth           *int64 `json:"depth,omitempty"`
	SetAside        int64  `json:"setAside"`
	SetAsideMessage string `json:"setAsideMessage,omitempty"`
	SkippedRepeats  uint64 `json:"skippedRepeats,omitempty"`

	// stopped says that the source reads no more without a person, once the flow's jobs are done.
	stopped  bool
	warning  flowstate.Problem
	setAside flowstate.Problem
}

func (r *run) sourceStatuses(flow string) (statuses []SourceStatus) {
	for i, s := range r.plan.set.Sources {
		if s.Spec.Flow == flow {
			statuses = append(statuses, sourceStatusOf(flow, r.jobSources[i].Status(), s.IsSuspended()))
		}
	}
	return statuses
}

func sourceStatusOf(flow string, s *protocolv1.SourceStatus, suspended bool) SourceStatus {
	jobs := s.GetJobs()
	atLimit := jobs.GetMaxJobs() > 0 && jobs.GetUnfinished()+jobs.GetDeadLetters() >= jobs.GetMaxJobs()
	full := jobs.GetBacklogBlocked() || atLimit
	heldByDeadLetters := full && jobs.GetDeadLetters() > 0
	return SourceStatus{
		Name: s.GetName(), Reason: s.GetReason(), Message: s.GetMessage(), Depth: s.Depth,
		SetAside: s.GetSetAside(), SetAsideMessage: s.GetSetAsideMessage(), SkippedRepeats: s.GetSkippedRepeats(),
		stopped:  suspended || heldByDeadLetters,
		warning:  cmp.Or(flowstate.Flow{Name: flow}.ReadAheadBlocked(s), flowstate.SettingNotApplied(s)),
		setAside: flowstate.SetAside(s),
	}
}

// pending reports whether the source may have messages for its flow.
func (s SourceStatus) pending() bool {
	return !s.stopped && (s.Depth == nil || *s.Depth > 0 || s.Reason == runtimeconfig.SourceBlocked)
}

// trouble returns what a person has to do about the source, or "".
func (s SourceStatus) trouble() string {
	if s.Message != "" && s.Reason != runtimeconfig.SourcePaused {
		return s.Message
	}
	return cmp.Or(s.warning.Message(), s.SetAsideMessage)
}

// String returns the source's part of a status line.
func (s SourceStatus) String() string {
	depth := "depth unknown"
	if s.Depth != nil {
		depth = fmt.Sprintf("%d waiting", *s.Depth)
	}
	text := fmt.Sprintf("source %s: %s, %s%s: %s", s.Name, s.Reason, depth,
		nonZero("%d set aside", s.SetAside)+nonZero("%d skipped as repeats", int64(s.SkippedRepeats)), textenc.Printable(s.trouble()))
	return strings.TrimSuffix(text, ": ")
}

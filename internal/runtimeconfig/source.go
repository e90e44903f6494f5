package runtimeconfig

// Paths inside the pod of a JobSource, which also has ConfigFile, CAFile and TokenFile. Both
// volumes are optional, and are read again for each connection.
const (
	// SourceSecretDir holds the broker's credentials, one file for each key of the Secret.
	SourceSecretDir = "/etc/workpulling/source"
	// SourceTLSDir holds ca.crt, and tls.crt and tls.key for a client certificate.
	SourceTLSDir = "/etc/workpulling/source-tls"
)

// ContainerSource is the container of a JobSource's pod.
const ContainerSource = ReservedPrefix + "source"

// SourceName names the Deployment, ServiceAccount and ConfigMap of a JobSource.
func SourceName(source string) string { return source + "-source" }

// ProducerSource is a JobSource as its flow's producer knows it.
type ProducerSource struct {
	Name string `json:"name"`
	// ServiceAccount, in the flow's namespace, may submit jobs and report for the source without a
	// Role. If it is empty, any submitter may report.
	ServiceAccount string `json:"serviceAccount,omitempty"`
	// Suspended makes the producer report the source as SourcePaused even without a pod or a broker,
	// so that its unknown depth holds no worker.
	Suspended bool `json:"suspended,omitempty"`
	// MaxJobs bounds the source's unfinished jobs and dead letters together. 0 means no limit.
	MaxJobs int `json:"maxJobs,omitempty"`
	// MinJobs is the JobSource's spec.readAhead.minJobs, or 0.
	MinJobs int `json:"minJobs,omitempty"`
	// Outbox makes the source part of the flow's app.
	Outbox bool `json:"outbox,omitempty"`
}

// Source is the document of a JobSource's pod. Exactly one broker is set. A change is applied
// without a restart.
type Source struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	Flow      string `json:"flow"`
	// ProducerAddress is host:port of the flow's WorkPulling service, ProducerHost the server name.
	ProducerAddress string `json:"producerAddress"`
	ProducerHost    string `json:"producerHost"`
	// Suspended stops the reading. The source still reports its depth.
	Suspended bool `json:"suspended,omitempty"`
	// CredentialsSecret names the Secret in SourceSecretDir; CASecret and ClientSecret name those of
	// ca.crt and of the key pair in SourceTLSDir. While the files of a named Secret are absent, the
	// source reports SourceSecretMissing and does not connect.
	CredentialsSecret string `json:"credentialsSecret,omitempty"`
	CASecret          string `json:"caSecret,omitempty"`
	ClientSecret      string `json:"clientSecret,omitempty"`
	// DefaultContentType is that of jobs whose messages have none.
	DefaultContentType string `json:"defaultContentType,omitempty"`
	// UsedConsumer is the JobSource's status.consumer, which outlasts the pod.
	UsedConsumer string `json:"usedConsumer,omitempty"`

	SQS        *SQSSource        `json:"sqs,omitempty"`
	RabbitMQ   *RabbitMQSource   `json:"rabbitMQ,omitempty"`
	JetStream  *JetStreamSource  `json:"jetStream,omitempty"`
	PostgreSQL *PostgreSQLSource `json:"postgreSQL,omitempty"`
}

// SourceVersion grows when Source gains a setting that an older pod would ignore. A pod has it in
// AnnotationSourceVersion, except for version 0.
const (
	SourceVersion           = 1
	AnnotationSourceVersion = "workpulling.dev/source-version"
)

// Version returns the lowest SourceVersion that knows all settings in use.
func (s Source) Version() int {
	if s.DefaultContentType != "" || s.RabbitMQ != nil && s.RabbitMQ.RunRepeatedIDs || s.JetStream != nil && s.JetStream.Start != "" {
		return 1
	}
	return 0
}

// SQSSource is a standard or FIFO queue. Without a Secret it uses the pod's workload identity.
type SQSSource struct {
	QueueURL string `json:"queueURL"`
	// Region and Endpoint default to those of QueueURL.
	Region   string `json:"region,omitempty"`
	Endpoint string `json:"endpoint,omitempty"`
}

// RabbitMQSource is a queue. URL is used if the Secret has no key url.
type RabbitMQSource struct {
	URL   string `json:"url,omitempty"`
	Queue string `json:"queue"`
	// RunRepeatedIDs makes a job of each message, even if an earlier one had its id and content.
	RunRepeatedIDs bool `json:"runRepeatedIDs,omitempty"`
}

// JetStreamSource is a durable pull consumer. URL is used if the Secret has no key url, and may
// list several servers.
type JetStreamSource struct {
	URL    string `json:"url,omitempty"`
	Stream string `json:"stream"`
	// Consumer is created if it does not exist. The default is workpulling-<namespace>-<name>.
	Consumer string `json:"consumer,omitempty"`
	// Subjects filter a consumer that the source creates.
	Subjects []string `json:"subjects,omitempty"`
	// Start is "All", "New" or empty, which means "All" for a consumer that the source creates.
	Start string `json:"start,omitempty"`
}

// PostgreSQLSource is an outbox table. The Secret's key url or uri holds the connection string.
type PostgreSQLSource struct {
	// Schema defaults to the connection's search path. Without either, the table is workpulling_outbox.jobs.
	Schema string `json:"schema,omitempty"`
	Table  string `json:"table,omitempty"`
}

// Reasons in the status of a source. They are also the reasons of its conditions.
const (
	SourceReading = "Reading"
	// SourceConnecting and SourcePaused are no failures. A source is paused while it or its flow is
	// suspended, and while the flow is draining, loading, halted or out of space.
	SourceConnecting = "Connecting"
	SourcePaused     = "Paused"
	// SourceNotReporting is set by the producer if no pod of the source is connected.
	SourceNotReporting = "NotReporting"

	SourceSecretMissing      = "SecretMissing"
	SourceCredentialsRefused = "CredentialsRefused"
	SourceQueueNotFound      = "QueueNotFound"
	SourceBrokerUnreachable  = "BrokerUnreachable"
	SourceTLSFailed          = "TLSFailed"
	SourceMisconfigured      = "Misconfigured"
	SourceNeedsStrictKeys    = "NeedsStrictOrdering"
	SourceFlowNotDurable     = "FlowNotDurable"
	SourceConsumerLost       = "ConsumerLost"
	// SourceBlocked says that the broker has messages and withholds them.
	SourceBlocked = "ReadingBlocked"

	// SourceProducerUnreachable cannot be passed on by the producer, so it appears only
	// in the pod's log and metrics.
	SourceProducerUnreachable = "ProducerUnreachable"
)

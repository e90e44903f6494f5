package v1alpha1

// ScheduleSpec describes a job that the producer stores periodically.
//
// +kubebuilder:validation:XValidation:rule="has(self.cron) != has(self.everySeconds)",message="set exactly one of cron and everySeconds"
// +kubebuilder:validation:XValidation:rule="has(self.cron) || !has(self.timeZone)",message="timeZone applies only to cron: remove it"
type ScheduleSpec struct {
	// name identifies the schedule, and is part of the ids of its jobs.
	//
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=63
	// +kubebuilder:validation:Pattern=`^[a-z0-9]([-_a-z0-9]*[a-z0-9])?$`
	Name string `json:"name,omitempty"`

	// cron has the five fields of a CronJob's schedule, such as "0 3 * * *", or is a
	// macro such as "@daily". The flow's status reports a wrong expression.
	//
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=256
	Cron string `json:"cron,omitempty"`

	// timeZone is the IANA time zone of cron, such as Europe/Paris. Absent means UTC.
	//
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=64
	TimeZone string `json:"timeZone,omitempty"`

	// everySeconds is a fixed period. The first job is due one period after the
	// schedule is added.
	//
	// +optional
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=31536000
	EverySeconds int32 `json:"everySeconds,omitempty"`

	// type is the CloudEvents type of the jobs, which is the task's name in the SDKs.
	// Absent means the default type.
	//
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=253
	// +kubebuilder:validation:Pattern=`^[!-~]+$`
	Type string `json:"type,omitempty"`

	// payload is the body of the jobs. It is sent as application/json if it is valid
	// JSON, and otherwise as text/plain. Absent means {}.
	//
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=2048
	Payload string `json:"payload,omitempty"`
}

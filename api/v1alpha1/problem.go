package v1alpha1

// Severity ranks a Problem.
//
// +kubebuilder:validation:Enum=Error;Warning;Transient
type Severity string

const (
	// SeverityError means that the object does not work until a person acts.
	SeverityError Severity = "Error"
	// SeverityWarning means that the object works, but needs a person.
	SeverityWarning Severity = "Warning"
	// SeverityTransient means that the problem should end by itself.
	SeverityTransient Severity = "Transient"
)

// Problem is one thing that is wrong, in parts, so that programs need not parse a message.
type Problem struct {
	// reason is a CamelCase identifier, as in a condition's reason.
	//
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=64
	Reason string `json:"reason,omitempty"`

	// severity is Error if the object does not work until a person acts, Warning if
	// it works but needs a person, and Transient if the problem should end by itself.
	//
	// +required
	Severity Severity `json:"severity,omitempty"`

	// cause says what is wrong.
	//
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=1024
	Cause string `json:"cause,omitempty"`

	// remedy says what to do, if that is known.
	//
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=1024
	Remedy string `json:"remedy,omitempty"`

	// job is the id of the job that a flow's problem names.
	//
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=1024
	Job string `json:"job,omitempty"`

	// key is the key that a flow's problem names.
	//
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=1024
	Key string `json:"key,omitempty"`

	// worker is the worker that a flow's problem names.
	//
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=1024
	Worker string `json:"worker,omitempty"`
}

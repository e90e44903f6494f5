package v1alpha1

// The bounds of spec.suspendTasks.
const (
	MaxSuspendedTasks = 64
	MaxTaskNameLength = 253
)

// MaxLimitedTasks is the bound of status.limitedTasks.
const MaxLimitedTasks = 320

// LimitedTaskStatus describes a task that has a limit or is suspended.
type LimitedTaskStatus struct {
	// name is the CloudEvents type of the task's jobs.
	//
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=1024
	Name string `json:"name,omitempty"`

	// limits says what applies to the task, such as "suspended, 1 at a time, 2/s".
	//
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=1024
	Limits string `json:"limits,omitempty"`

	// waitsFor says how many of its jobs wait for each of those. Absent means none.
	//
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=1024
	WaitsFor string `json:"waitsFor,omitempty"`
}

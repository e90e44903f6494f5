package flowstate

import (
	"github.com/workpulling/workpulling/api/v1alpha1"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// damagedMetadata says that the queue's storage has changed records other than jobs.
func (f Flow) damagedMetadata(s *protocolv1.FlowStats) Problem {
	damaged := s.GetDamagedMetadata()
	if damaged == 0 {
		return Problem{}
	}
	cause := Count(damaged, "record", "records") + " of batches, schedules or tasks failed a checksum, so a final step may wait, or a schedule may have skipped a run"
	remedy := "check the queue's storage, and look for batches that do not end with " + f.Command("workpulling batches list "+f.Name) +
		"; the producer rebuilds what it can, and this warning then ends after a day or at a restart"
	return Warning(v1alpha1.ReasonMetadataDamaged, cause, remedy)
}

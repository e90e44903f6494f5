package cli

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"
	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/app/cli/rollout"
)

func (o *output) history(out io.Writer, history rollout.History) error {
	if o.format == "" {
		return history.Print(out)
	}
	list := &appsv1.ControllerRevisionList{APIVersion: "apps/v1", Kind: "ControllerRevisionList", Items: history}
	for i := range list.Items {
		list.Items[i].ManagedFields = nil
		list.Items[i].TypeMeta = metav1.TypeMeta{APIVersion: "apps/v1", Kind: "ControllerRevision"}
	}
	return o.print(out, list)
}

// revision prints what a revision holds: as YAML for people too.
func (o *output) revision(out io.Writer, revision *appsv1.ControllerRevision) error {
	if o.format != "" {
		revision.TypeMeta = metav1.TypeMeta{APIVersion: "apps/v1", Kind: "ControllerRevision"}
		return o.print(out, revision)
	}
	return rollout.Describe(out, revision)
}

// change prints what became of a pool.
func (o *output) change(cmd *cobra.Command, change rollout.Change, err error) error {
	if err != nil {
		return err
	}
	for _, note := range change.Notes {
		fmt.Fprintln(cmd.ErrOrStderr(), "Note:", note)
	}
	if o.format != "" {
		if err := rollout.CheckReadable(change.Pool); err != nil { // somebody might apply the output
			return fmt.Errorf("workerpool/%s %s, but cannot be printed whole: %w", change.Pool.Name, change.Did, err)
		}
		change.Pool.TypeMeta = metav1.TypeMeta{APIVersion: v1alpha1.GroupVersion.String(), Kind: v1alpha1.KindWorkerPool}
		return o.print(cmd.OutOrStdout(), change.Pool)
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "workerpool/%s %s\n", change.Pool.Name, change.Did)
	return err
}

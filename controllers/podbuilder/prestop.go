package podbuilder

import (
	"encoding/json"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/workpulling/workpulling/controllers/internal/prestophook"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// TemplateError says that no pod can be made from the user's template, for a reason that the API server does not look for.
type TemplateError struct {
	Container string
	Problem   string
}

// Error implements error.
func (e *TemplateError) Error() string {
	return fmt.Sprintf("container %s of the template: %s", e.Container, e.Problem)
}

// wrapPreStop makes a container wait for the drain before its own hook runs, whoever stops the pod and why. The hook goes along as it is,
// also a tcpSocket, which fails when it runs, as it does under kubelet.
func wrapPreStop(c *corev1.Container, drainSeconds int32) error {
	command := prestophook.Command(drainSeconds)
	if c.Lifecycle == nil {
		c.Lifecycle = &corev1.Lifecycle{}
	}
	if hook := c.Lifecycle.PreStop; hook != nil {
		if get := hook.HTTPGet; get != nil {
			port, err := portNumber(c, "lifecycle.preStop.httpGet.port", get.Port)
			if err != nil {
				return err
			}
			get.Port = intstr.FromInt32(port)
		}
		text, err := json.Marshal(hook)
		if err != nil {
			return fmt.Errorf("encoding the preStop hook of container %s: %w", c.Name, err)
		}
		command = append(command, "-hook="+string(text))
	}
	c.Lifecycle.PreStop = &corev1.LifecycleHandler{Exec: &corev1.ExecAction{Command: command}}
	c.VolumeMounts = append(c.VolumeMounts,
		corev1.VolumeMount{Name: volumeBin, MountPath: runtimeconfig.BinDir, ReadOnly: true},
		corev1.VolumeMount{Name: volumeRun, MountPath: runtimeconfig.RunDir},
	)
	return nil
}

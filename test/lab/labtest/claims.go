package labtest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const claimPod = `
apiVersion: v1
kind: Pod
metadata: {name: on-%[2]s, namespace: %[1]s}
spec:
  restartPolicy: Never
  containers:
  - name: main
    image: localhost/busybox:1
    imagePullPolicy: Never
    command: [sh, -ec, %[3]q]
    workingDir: /claim
    volumeMounts: [{name: claim, mountPath: /claim}]
  volumes: [{name: claim, persistentVolumeClaim: {claimName: %[2]s}}]
`

// OnClaim runs a script in a claim's directory, by a pod that is gone afterwards, and returns the lines that it printed.
func (c *Cluster) OnClaim(t *testing.T, host, namespace, claim, script string) []string {
	t.Helper()
	c.Apply(t, host, fmt.Sprintf(claimPod, namespace, claim, script))
	pods, name := c.On(t, host).CoreV1().Pods(namespace), "on-"+claim
	var phase v1.PodPhase
	Eventually(t, 2*time.Minute, func() error {
		pod, err := pods.Get(t.Context(), name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		if phase = pod.Status.Phase; phase != v1.PodSucceeded && phase != v1.PodFailed {
			return fmt.Errorf("the pod on claim %s has not run: %w", claim, Ready(pod))
		}
		return nil
	})
	out := c.Must(t, host, "rookery", "-n", namespace, "logs", name)
	if phase == v1.PodFailed {
		t.Fatalf("%s on claim %s: %s", script, claim, out)
	}
	Eventually(t, time.Minute, func() error {
		err := pods.Delete(t.Context(), name, metav1.DeleteOptions{})
		if apierrors.IsNotFound(err) {
			return nil
		}
		return fmt.Errorf("pod %s is still there (%v)", name, err)
	})
	return strings.Split(strings.TrimSuffix(out, "\n"), "\n")
}

package main

import (
	"context"
	"fmt"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/control/drain"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

const deleteDataFlag = "delete-emptydir-data"

// refuseLostFiles fails if the drain would delete files that Compose services have written outside their volumes.
// kubectl refuses an emptyDir in the same way.
func (d volumeDrain) refuseLostFiles(ctx context.Context) error {
	var lines strings.Builder
	for _, name := range d.scope.Nodes {
		node, err := d.client.CoreV1().Nodes().Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		losing, err := drain.LosingFiles(ctx, d.client, node, d.scope.Pods)
		if err != nil {
			fmt.Fprintln(d.errOut, "Warning:", printable.Text(err.Error()))
		}
		for _, pod := range losing {
			fmt.Fprintf(&lines, "\n  pod %s/%s: %s", pod.Namespace, pod.Name, pod.Loses)
		}
	}
	if lines.Len() == 0 {
		return nil
	}
	return fmt.Errorf("nothing is drained, because files would be lost. Save them with `rookery compose cp`, "+
		"or accept that with --%s:%s", deleteDataFlag, &lines)
}

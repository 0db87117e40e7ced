package survey

import (
	"context"
	"fmt"
	"reflect"
	"slices"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corev1 "k8s.io/client-go/kubernetes/typed/core/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/compose/facts"
)

// Observe sets the site's homes: those that workloads are seen to have now, and the recorded ones for all else.
func (s *Survey) Observe(seen compose.Homes) {
	s.Site.Homes = s.record.Homes
	for _, home := range seen {
		local := slices.ContainsFunc(home.Peers, func(peer string) bool {
			var file facts.File // what is not known counts as data
			if known := s.record.Machines[peer].Paths[home.Path]; known != nil {
				file = *known
			}
			return compose.LocalData(home.Path, file)
		})
		if home.Free = s.record.Homes.Of(home.Path, home.Workload).Free; local {
			s.Site.Homes = s.Site.Homes.With(home)
		}
	}
}

// Settle has the record say that these are the project's homes.
func (s *Survey) Settle(homes compose.Homes) { s.record.Homes = homes }

// Remember records the homes that workloads are seen to have, without asking the peers, and returns all of the project.
func Remember(ctx context.Context, api corev1.CoreV1Interface, namespace string, seen compose.Homes) (
	compose.Homes, error) {
	s := &Survey{api: api, options: Options{Namespace: namespace}}
	if err := s.readRecord(ctx); err != nil {
		return nil, err
	}
	if s.Observe(seen); reflect.DeepEqual(s.Site.Homes, s.record.Homes) {
		return s.Site.Homes, nil
	}
	s.Settle(s.Site.Homes)
	return s.Site.Homes, s.writeRecord(ctx)
}

// readNodes reads what placement needs, if the user may.
func (s *Survey) readNodes(ctx context.Context) error {
	nodes, err := s.api.Nodes().List(ctx, metav1.ListOptions{})
	if apierrors.IsForbidden(err) {
		return nil
	} else if err != nil {
		return fmt.Errorf("list the nodes: %w", err)
	}
	s.Site.Nodes = map[string]*v1.Node{}
	for _, node := range nodes.Items {
		s.Site.Nodes[node.Name] = &node
	}
	return nil
}

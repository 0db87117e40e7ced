package compose

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/inventory"
)

func foldersFlag(f *pflag.FlagSet, mode *string) {
	f.Var(choice{mode, []string{compose.LiveFolders, compose.CopiedFolders, compose.ImportedFolders, compose.RemoteFolders}}, "folders",
		"live: replicate the bind mounts in place, here, absolute paths too; copy: give a new project copies of them; "+
			"import: move a project here, with the files that are here; remote: use its data where that is")
}

// tellSurvival is the last line of `up`. A user who may not list the peers gets it only for a volume that would not fail over.
func (s *session) tellSurvival(ctx context.Context, plan *compose.Plan) {
	client, err := s.client()
	if err != nil || s.progress == "quiet" || s.progress == "json" {
		return
	}
	all, unlisted := client.Peers.(peers).Peers(ctx)
	if unlisted != nil {
		volumes, _ := client.Peers.(peers).VolumesIn(ctx, plan.Namespace) // `up` has succeeded, also if they cannot be listed
		if v := copiesOf(plan, volumes).stuck; v != nil {
			s.report().line(unprotected(plan, v))
		}
		return
	}
	volumes, err := client.Peers.(peers).Volumes(ctx)
	state := copiesOf(plan, volumes)
	state.pending = state.pending || err != nil
	verdict, site := survival(plan, len(all), state), adminapi.SiteAddressOf(all)
	at := append(endpoints(plan, site), hostEndpoints(plan, site)...)
	if site == "" {
		if len(at) > 0 && len(all) >= 3 && len(plan.Ties)+len(plan.Unreached) == 0 && state.stuck == nil {
			verdict += " That machine's address does not; give the site its own: `rookery settings set site-address=ADDRESS`."
		}
		at = nil
	}
	for _, own := range plan.OnLAN {
		at = append(at, fmt.Sprintf("%s (%s)", own.Address, own.Service))
	}
	if len(at) > 0 {
		s.report().line(fmt.Sprintf("Project %s answers at %s.", plan.Project, strings.Join(at, ", ")))
	}
	s.report().line(verdict)
}

// endpoints are the ports that the project publishes on all addresses, as HOST:PORT with that host.
func endpoints(plan *compose.Plan, host string) (all []string) {
	for _, object := range plan.Objects {
		service, is := object.(*corev1.Service)
		if !is || service.Spec.ExternalTrafficPolicy == corev1.ServiceExternalTrafficPolicyLocal {
			continue
		}
		ports, _ := published.Of(service) // admission has refused what cannot be read
		for _, port := range ports {
			at := net.JoinHostPort(host, port.Numbers())
			if port.Protocol != corev1.ProtocolTCP {
				at += "/" + strings.ToLower(string(port.Protocol))
			}
			if port.Everywhere() && !slices.Contains(all, at) {
				all = append(all, at)
			}
		}
	}
	return all
}

// hostEndpoints stand for the ports of the services on the host's network, which the files do not have.
func hostEndpoints(plan *compose.Plan, host string) []string {
	var names []string
	for _, object := range plan.Objects {
		if d, is := object.(*appsv1.Deployment); is && d.Spec.Template.Spec.HostNetwork {
			names = append(names, d.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("%s (the ports of %s)", host, strings.Join(names, ", "))}
}

// copyState is how far a project's volumes are copied.
type copyState struct {
	pending bool              // one is not known to have a copy yet
	stuck   *inventory.Volume // the largest that would not fail over, and does not come to by waiting; nil: there is none
}

func copiesOf(plan *compose.Plan, all []inventory.Volume) (state copyState) {
	isGood := func(c inventory.Copy) bool { return c.At != nil && !c.Outdated && !c.Away }
	for _, v := range all {
		used := uses(plan, v.Claim)
		if v.Kind != volume.KindReplicated || !used && !strings.HasPrefix(v.Claim, plan.Namespace+"/") {
			continue
		}
		state.pending = state.pending || !slices.ContainsFunc(v.Copies, isGood)
		if used && cmp.Or(v.Uncopyable, v.Direct) != nil && (state.stuck == nil || v.Used > state.stuck.Used) {
			state.stuck = &v
		}
	}
	return state
}

// uses tells whether a claim (NAMESPACE/NAME) is in a plan, or is borrowed by it. A project may have others, which
// have outlasted their mounts.
func uses(plan *compose.Plan, claim string) bool {
	return slices.ContainsFunc(plan.Objects, func(object runtime.Object) bool {
		switch o := object.(type) {
		case *corev1.PersistentVolumeClaim:
			return o.Namespace+"/"+o.Name == claim
		case *appsv1.Deployment:
			return claimref.Uses(&corev1.Pod{ObjectMeta: o.ObjectMeta, Spec: o.Spec.Template.Spec}, "", claim)
		}
		return false
	})
}

// survival counts witnesses among the peers.
func survival(plan *compose.Plan, peers int, state copyState) string {
	if len(plan.Ineffective) > 0 {
		return fmt.Sprintf("In project %s, %s will not work without control of Docker: see the warning above.",
			plan.Project, strings.Join(plan.Ineffective, ", "))
	}
	if len(plan.Unreached) > 0 {
		return fmt.Sprintf("Project %s does not answer at %s: see the warnings above.",
			plan.Project, strings.Join(plan.Unreached, ", or at "))
	}
	ties := plan.Ties
	if peers < 3 {
		ties = slices.Concat([]string{"the cluster's size (it takes three peers, or two and a witness)"}, ties)
	}
	if v := state.stuck; len(ties) == 0 && v != nil {
		return unprotected(plan, v)
	} else if len(ties) == 0 && state.pending {
		return fmt.Sprintf("Project %s survives the loss of its machine as soon as `rookery volumes` shows its copies.", plan.Project)
	} else if len(ties) == 0 {
		return fmt.Sprintf("Project %s survives the loss of its machine.", plan.Project)
	}
	return fmt.Sprintf("Project %s does not survive the loss of its machine, because of %s.", plan.Project, strings.Join(ties, "; "))
}

// unprotected is the verdict on a project with a volume that would not fail over.
func unprotected(plan *compose.Plan, v *inventory.Volume) string {
	why := cmp.Or(v.Uncopyable, v.Direct)
	return fmt.Sprintf("Project %s does not survive the loss of its machine: %s %s. What to do: %s.", plan.Project, v.Shown(), why.What, why.Do)
}

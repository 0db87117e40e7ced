package deploy

import (
	"fmt"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// guests is [compose.Site.Guests]. Services that an earlier version has put into one pod stay there until an edit
// replaces it anyway.
func (u *upgrade) guests() map[string]bool {
	all := map[string]bool{}
	for name := range u.model.Services {
		w := u.before.running(name)
		all[name] = w == nil || len(w.Services) == 1 || name == u.options.oneOff || !u.options.NoRecreate && w.isEdited(u.model)
	}
	return all
}

// mounted is [compose.Site.Mounted].
func (s *snapshot) mounted() map[string][]string {
	all := map[string][]string{}
	for _, w := range s.workloads {
		all[w.Name] = health.Claims(&w.Template.Spec)
	}
	return all
}

func (w *workload) isEdited(model *types.Project) bool {
	return slices.ContainsFunc(w.Services, func(m container.Member) bool { return isEdited(m, model) })
}

// selectSplit adds to the selected services those that would be left without a container, because their pod is split.
func (u *upgrade) selectSplit() {
	chosen := workloadsOf(u.plan, u.services)
	for _, w := range u.before.workloads {
		members := filter(u.plan.Services, func(s compose.Service) bool { return w.Runs(s.Name) })
		isChosen := func(s compose.Service) bool { return slices.Contains(chosen, key{s.Kind, s.Workload}) }
		if !slices.ContainsFunc(members, isChosen) {
			continue
		}
		for _, s := range filter(members, func(s compose.Service) bool { return !isChosen(s) }) {
			u.services = append(slices.Clip(u.services), s.Name)
		}
	}
}

// networkOwner is the name of the workload whose network this one joins; "": it is no guest.
func (w *workload) networkOwner() string {
	annotations := w.Template.Annotations
	if w.Kind == kindPod {
		annotations = w.Annotations
	}
	return podoptions.NetworkOf(annotations)[compose.ServiceLabel]
}

// inNetworkOf returns the companions and the guests of a unit.
func (s *snapshot) inNetworkOf(u unit) []unit {
	return append(s.companions(u), unitsOf(filter(s.workloads, func(w *workload) bool { return w.networkOwner() == u.name }))...)
}

// checkNetwork fails, as Docker does, if a guest is to start and nothing will give it a network.
func (s *snapshot) checkNetwork(w *workload) error {
	name := w.networkOwner()
	if name == "" || !w.waits() {
		return nil
	}
	if owner := first(s.workloads, func(other *workload) bool { return other.Name == name }); owner == nil || owner.isIdle() {
		return fmt.Errorf("container %s cannot join the network of service %s, which is not running: start that first",
			w.FirstName(), name)
	}
	return nil
}

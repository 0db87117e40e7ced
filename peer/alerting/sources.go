package alerting

import (
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/rundigitalplatform/rookery/admin/alert/notify"
	"github.com/rundigitalplatform/rookery/api/delivery"
)

// sources is what the heartbeat says of them. Those of the site come first, since it may not have room for all.
func (a *Alerts) sources() []notify.Source {
	if a.cfg.Sources == nil {
		return nil
	}
	all, err := a.cfg.Sources()
	if err != nil {
		a.cfg.Log.Warn("the heartbeat is sent without Sources", "err", err)
	}
	var site, others []notify.Source
	for _, s := range all {
		if s.Namespace == delivery.SiteNamespace {
			site = append(site, summary(s))
		} else {
			others = append(others, summary(s))
		}
	}
	return append(site, others...)
}

func summary(s *delivery.Source) notify.Source {
	out, status := notify.Source{Name: s.Namespace + "/" + s.Name, State: "Unknown"}, s.Status
	if ready := meta.FindStatusCondition(status.Conditions, delivery.ConditionReady); ready != nil {
		out.State = ready.Reason
	}
	if status.Current != nil {
		out.Revision, out.ID = status.Current.Name, status.Current.ID
	}
	if status.Update != nil {
		out.Next = status.Update.Name
	} else if status.Next != nil {
		out.Next = status.Next.Name
	}
	return out
}

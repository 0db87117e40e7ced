package peer

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/api/sitewire"
	"github.com/rundigitalplatform/rookery/cluster/siteconfig"
	"github.com/rundigitalplatform/rookery/peer/sitesettings"
)

// newSettings makes what applies the settings that are stored in the cluster; nil: the program takes none.
func newSettings(p *Peer) *sitesettings.Keeper {
	if p.cfg.Settings == nil {
		return nil
	}
	return sitesettings.New(sitesettings.Config{
		Self: p.id.Name(), Version: p.cfg.Version, DataDir: p.cfg.DataDir, Daemon: *p.cfg.Settings, Store: settingsStore(p),
		Peers: p.roster.Info, Records: p.registry.Peers, Leader: p.store.Leader, Do: p.remote.Do,
		Serving: func() bool { return len(p.cfg.SiteAddress) == 0 || p.site.Rank() != sitewire.Unready },
		Admit:   func(ctx context.Context, was, next siteconfig.Values) error { return admitSettings(ctx, p, was, next) },
		Log:     p.log.With("component", "settings"),
	})
}

// admitSettings refuses, in the user's words, a change that would take what a Service or another machine has.
func admitSettings(ctx context.Context, p *Peer, was, next siteconfig.Values) error {
	services, err := p.api.Informers().Core().V1().Services().Lister().List(labels.Everything())
	if err != nil {
		return fmt.Errorf("list services: %w", err)
	}
	for key, value := range next {
		switch {
		case value.Equal(was[key]):
		case key == "site-address":
			err = errors.Join(err, p.site.CheckAll(ctx, value.Text, services))
		case key == "ingress-http", key == "ingress-https":
			err = errors.Join(err, refusePublished(value.Text, services))
		}
	}
	return err
}

// refusePublished is nil unless a Service publishes that TCP port.
func refusePublished(port string, services []*corev1.Service) error {
	number, err := strconv.ParseUint(port, 10, 16)
	for _, s := range services {
		ports, _ := published.Of(s) // admission has refused what cannot be read
		if _, taken := published.One(corev1.ProtocolTCP, int32(number)).OverlapAny(ports); taken {
			return fmt.Errorf("the Service %s/%s publishes the port %d: choose another", s.Namespace, s.Name, number)
		}
	}
	return err
}

func settingsStore(p *Peer) siteconfig.Store { return siteconfig.Store{Store: p.store, Keys: p.keys} }

func settingsProblems(p *Peer) func() []adminwire.Problem {
	if p.settings == nil {
		return func() []adminwire.Problem { return nil }
	}
	return p.settings.Problems
}

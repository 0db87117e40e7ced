package peer

import (
	"github.com/rundigitalplatform/rookery/internal/cluster/siteconfig"
	"github.com/rundigitalplatform/rookery/peer/admin"
	"github.com/rundigitalplatform/rookery/peer/internal/sitesettings"
)

// newSettings makes what applies the settings that are stored in the cluster; nil: the program takes none.
func newSettings(p *Peer) *sitesettings.Keeper {
	if p.cfg.Settings == nil {
		return nil
	}
	return sitesettings.New(sitesettings.Config{
		Self: p.id.Name(), Version: p.cfg.Version, DataDir: p.cfg.DataDir, Daemon: *p.cfg.Settings, Store: settingsStore(p),
		Peers: p.roster.Info, Records: p.registry.Peers, Leader: p.store.Leader, Do: p.remote.Do,
		Admit: p.admitSiteAddress, Log: p.log.With("component", "settings"),
	})
}

func settingsStore(p *Peer) siteconfig.Store { return siteconfig.Store{Store: p.store, Keys: p.keys} }

func settingsProblems(p *Peer) func() []admin.Problem {
	if p.settings == nil {
		return func() []admin.Problem { return nil }
	}
	return p.settings.Problems
}

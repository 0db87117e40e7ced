package sitesettings

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/cluster/siteconfig"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// snapshot is the site's settings and its peers', as this peer's state has them.
type snapshot struct {
	definitions []siteconfig.Definition
	site        siteconfig.Record
	peers       []peerRecord // without witnesses
}

type peerRecord struct {
	info adminapi.PeerInfo
	siteconfig.Record
}

// snapshot has secrets that do not open as lacking. The lack of a key is a problem of its own.
func (k *Keeper) snapshot() (s snapshot, failed error) {
	read := func(name string) siteconfig.Record {
		sealed, err := k.cfg.Store.Read(name)
		failed = cmp.Or(failed, err)
		r, _ := sealed.Open(k.cfg.Store.Decrypt)
		return r
	}
	s = snapshot{definitions: k.cfg.Daemon.Definitions, site: read(siteconfig.Site)}
	for _, p := range k.cfg.Peers() {
		if !p.Witness {
			s.peers = append(s.peers, peerRecord{p, read(siteconfig.OfPeer(p.Name))})
		}
	}
	return s, failed
}

func (p peerRecord) state(serial int64) adminwire.SettingsState {
	switch {
	case p.Version == p.info.Version && p.Blocked == "" && p.Serial == serial:
		return adminwire.SettingsApplied
	case p.info.State != adminapi.Alive && !p.info.Restarting:
		return adminwire.SettingsAway
	case p.Version != p.info.Version:
		return adminwire.SettingsIgnored
	case p.Blocked != "":
		return adminwire.SettingsBlocked
	}
	return adminwire.SettingsPending
}

func (s snapshot) view() adminwire.Settings {
	view := adminwire.Settings{Serial: s.site.Serial}
	for _, d := range s.definitions {
		row := adminwire.Setting{
			Key: d.Key, Group: d.Group, Type: d.Type, Usage: d.Usage, Default: d.Default, Value: d.Default, SetBy: d.SetBy,
		}
		if v, stored := s.site.Values[d.Key]; stored {
			row.Stored, row.Value = true, v.String()
		}
		for _, p := range s.peers {
			if v, has := p.Values[d.Key]; has {
				row.Own = append(row.Own, adminwire.OwnSetting{Peer: p.info.Name, Source: v.Source, Value: v.String()})
			}
		}
		view.Settings = append(view.Settings, row)
	}
	for _, p := range s.peers {
		view.Peers = append(view.Peers, adminwire.PeerSettings{
			Name: p.info.Name, State: p.state(s.site.Serial), Unused: p.Unused, Blocked: p.Blocked,
		})
	}
	return view
}

// difference says who has which value of a setting; "": all have the same.
func (s snapshot) difference(d siteconfig.Definition) string {
	var values []siteconfig.Value
	var holders [][]string
	add := func(v siteconfig.Value, holder string) {
		i := slices.IndexFunc(values, v.Equal)
		if i < 0 {
			i, values, holders = len(values), append(values, v), append(holders, nil)
		}
		holders[i] = append(holders[i], holder)
	}
	shared, stored := s.site.Values[d.Key]
	if stored {
		add(shared, "the site")
	} else {
		shared.Text = d.Default
	}
	for _, p := range s.peers {
		if own, has := p.Values[d.Key]; has {
			add(own, p.info.Name)
		} else if !stored && p.Version != "" { // else nothing is known of it
			add(shared, p.info.Name)
		}
	}
	if len(values) < 2 {
		return ""
	}
	var parts []string
	for i, v := range values {
		parts = append(parts, strings.Join(holders[i], ", ")+": "+cmp.Or(v.String(), "none"))
	}
	return fmt.Sprintf("%s (%s)", d.Key, strings.Join(parts, "; "))
}

// turnsTime is how long the peers may take to restart one after the other before that is a problem.
const turnsTime = 10 * time.Minute

func (s snapshot) problems() (all []adminwire.Problem) {
	var differences []string
	for _, d := range s.definitions {
		if text := s.difference(d); text != "" {
			differences = append(differences, text)
		}
	}
	if len(differences) > 0 {
		all = append(all, adminwire.Problem{
			ID: "settings/differ", Severity: adminwire.Remark,
			What: "the peers' own configuration makes these settings differ: " + strings.Join(differences, ", "),
			Do: "unless that is meant, remove them from the peers' files and flags, and store one value with " +
				"`rookery settings set KEY=VALUE`",
		})
	}
	for _, p := range s.peers {
		all = append(all, p.problems(s.site)...)
	}
	return all
}

func (p peerRecord) problems(site siteconfig.Record) []adminwire.Problem {
	problem := func(what, do string, patience time.Duration) []adminwire.Problem {
		found := adminwire.OnPeer(p.info.Name, "settings", adminwire.Warning, what, do)
		if patience > 0 {
			found.Patience, found.Early = patience, adminwire.Hidden
		}
		return []adminwire.Problem{found}
	}
	switch state := p.state(site.Serial); {
	case state == adminwire.SettingsIgnored && len(site.Values) > 0:
		return problem("the site's settings are not applied yet", adminwire.ReadLog(p.info.Name), time.Minute)
	case state == adminwire.SettingsBlocked:
		return problem("the site's settings are not applied, because the daemon cannot restart by itself: "+p.Blocked,
			"correct its configuration, as `rookery check` there shows, and restart its daemon", 0)
	case state == adminwire.SettingsPending:
		return problem("the site's settings are not applied yet", adminwire.ReadLog(p.info.Name), turnsTime)
	case state == adminwire.SettingsApplied && len(p.Unused) > 0:
		keys := slices.Sorted(maps.Keys(p.Unused))
		reasons := slices.Compact(slices.Sorted(maps.Values(p.Unused)))
		return problem(fmt.Sprintf("the site's %s cannot be used: %s", strings.Join(keys, ", "), strings.Join(reasons, "; ")),
			"correct that, and run `rookery settings set` again; or `rookery settings unset "+strings.Join(keys, " ")+"`", 0)
	}
	return nil
}

// Problems are, from memory, what keeps this peer from following the settings; on the leader also those of all peers.
func (k *Keeper) Problems() (all []adminwire.Problem) {
	k.mu.Lock()
	err := k.err
	k.mu.Unlock()
	if k.cfg.Leader() == k.cfg.Self {
		s, unread := k.snapshot()
		all, err = s.problems(), cmp.Or(err, unread)
	}
	if err != nil && k.cfg.Leader() != "" && !toldElsewhere(err) {
		stuck := adminwire.OnPeer(k.cfg.Self, "settings/stuck", adminwire.Warning,
			"the site's settings are not followed, or its own are not backed up: "+err.Error(), adminwire.ReadLog(k.cfg.Self))
		stuck.Patience, stuck.Early = time.Minute, adminwire.Hidden
		all = append(all, stuck)
	}
	return all
}

func toldElsewhere(err error) bool {
	var noQuorum *raftstore.NoQuorumError
	return errors.As(err, &noQuorum) || errors.As(err, new(unstartable))
}

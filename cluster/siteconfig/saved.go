package siteconfig

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/raftstore"
)

// Saved collects the settings in a backup's state, by their keys in the store.
type Saved map[string]*raftstore.KV

// Owns tells whether a key of the store is one of the settings'.
func Owns(key string) bool {
	return strings.HasPrefix(key, Prefix) || strings.HasPrefix(key, SecretsPrefix)
}

// Merged returns the settings of a site that is restored: those that it had stored, and those of its peers' own
// configuration. Where the peers differed in a family, it has what most of them ran with.
func (s Saved) Merged() (Sealed, error) {
	get := func(key string) *raftstore.KV { return s[key] }
	site, err := read(get, Site)
	if err != nil {
		return site, err
	}
	var peers []Sealed
	all := site.Values
	for _, key := range slices.Sorted(maps.Keys(s)) {
		if name, is := strings.CutPrefix(key, Prefix+peersPrefix); is {
			own, err := read(get, OfPeer(name))
			if err != nil {
				return site, err
			}
			peers, all = append(peers, own), all.With(own.Values)
		}
	}
	merged := Sealed{Record: Record{Values: Values{}}, Secrets: map[string][]byte{}}
	for _, family := range all.Families() {
		own := prevailing(family, site, peers)
		for key, v := range site.Values.With(own.Values).Of(family) {
			from := site
			if _, is := own.Values[key]; is {
				from = own
			}
			v.Source, v.HasDefault = "", false
			if merged.Values[key] = v; from.Secrets[key] != nil {
				merged.Secrets[key] = from.Secrets[key]
			}
		}
	}
	if len(merged.Values) > 0 {
		merged.Serial = site.Serial + 1
	}
	return merged, nil
}

// prevailing returns the record of a peer that ran with a family as most did; zero: the site's values prevail, as they
// do in a tie. What only one peer had turned on is kept, such as a zone. A default that it alone had replaced is not,
// such as a port.
func prevailing(family string, site Sealed, peers []Sealed) Sealed {
	ballot := func(own Sealed) (text string) {
		values := site.Values.With(own.Values).Of(family)
		for _, key := range values.Keys() {
			ownSecret := own.Secrets[key] != nil // the peers' secrets are taken to be the same
			text += fmt.Sprintf("%s %q %x %t\n", key, values[key].Text, values[key].Content, ownSecret)
		}
		return text
	}
	turnsOn := false
	votes := map[string]int{}
	for _, own := range peers {
		votes[ballot(own)]++
		for _, v := range own.Values.Of(family) {
			turnsOn = turnsOn || !v.HasDefault
		}
	}
	if turnsOn {
		delete(votes, "")
	}
	var best Sealed
	for _, own := range peers {
		if votes[ballot(own)] > votes[ballot(best)] {
			best = own
		}
	}
	return best
}

// SiteKeys are what the store has of a site's record.
func (s Sealed) SiteKeys() ([]*raftstore.KV, error) {
	if s.Serial == 0 {
		return nil, nil
	}
	return s.keys(Site)
}

// Lacking names the secrets that the record does not have.
func (s Sealed) Lacking() []string {
	return slices.DeleteFunc(s.Values.Keys(), func(key string) bool {
		return !s.Values[key].Secret || s.Secrets[key] != nil
	})
}

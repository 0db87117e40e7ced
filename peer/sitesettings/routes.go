package sitesettings

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/reply"
	"github.com/rundigitalplatform/rookery/cluster/siteconfig"
	"github.com/rundigitalplatform/rookery/internal/peerhttp"
)

// checkTime is how long a peer may take to judge a change. It reads some files, and asks nobody.
const checkTime = 20 * time.Second

// proposal is a change that a peer is asked to judge.
type proposal struct {
	Was  siteconfig.Values `json:"was"`
	Next siteconfig.Values `json:"next"`
	Set  []string          `json:"set,omitempty"` // the keys that the user has given
}

// verdict is its answer.
type verdict struct {
	Refusal  string   `json:"refusal,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
}

// Register adds the routes. They check no rights: package peer/routes/access has done that.
func (k *Keeper) Register(mux *http.ServeMux) {
	mux.HandleFunc("GET /rookery/v1/settings", reply.Answer(func(*http.Request) (any, error) {
		s, err := k.snapshot()
		return s.view(), err
	}))
	mux.HandleFunc("POST /rookery/v1/settings", reply.Answer(k.change))
	mux.HandleFunc("POST /rookery/v1/settings/check", reply.Answer(func(r *http.Request) (any, error) {
		var p proposal
		if err := reply.Read(r, &p); err != nil {
			return nil, err
		}
		return k.judge(r.Context(), p), nil
	}))
}

// change stores also what changes nothing, so that the peers read their files again, and try what has failed.
func (k *Keeper) change(r *http.Request) (any, error) {
	ctx := r.Context()
	var c adminwire.SettingsChange
	if err := reply.Read(r, &c); err != nil {
		return nil, err
	}
	if err := k.cfg.Store.Sync(ctx); err != nil {
		return nil, err
	}
	sealed, err := k.cfg.Store.Read(siteconfig.Site)
	was, unopened := sealed.Open(k.cfg.Store.Decrypt)
	if err = cmp.Or(err, unopened); err != nil {
		return nil, err
	}
	next, err := k.changed(was.Values, c)
	if err != nil {
		return nil, reply.BadRequest("%w", err)
	}
	warnings, err := k.ask(ctx, proposal{was.Values, next, slices.Sorted(maps.Keys(c.Set))})
	if err == nil {
		err = k.cfg.Admit(ctx, was.Values, next)
	}
	if err != nil {
		return nil, reply.BadRequest("nothing was changed: %w", err)
	}
	err = k.cfg.Store.Write(ctx, siteconfig.Site, sealed, siteconfig.Record{Serial: was.Serial + 1, Values: next})
	if errors.Is(err, siteconfig.ErrChanged) {
		return nil, reply.Errorf(http.StatusConflict, "%w", err)
	} else if err != nil {
		return nil, err
	}
	s, err := k.snapshot()
	view := s.view()
	view.Warnings = warnings
	return view, err
}

// changed returns the values after a change, or the user's mistake.
func (k *Keeper) changed(was siteconfig.Values, c adminwire.SettingsChange) (next siteconfig.Values, err error) {
	if len(c.Set)+len(c.Unset) == 0 {
		return nil, errors.New("the change names no setting")
	}
	next = was.With(nil)
	for _, key := range c.Unset {
		if _, both := c.Set[key]; both {
			return nil, fmt.Errorf("%s is both set and unset: do one of them", key)
		}
		known := slices.ContainsFunc(k.cfg.Daemon.Definitions, func(d siteconfig.Definition) bool { return d.Key == key })
		if _, stored := was[key]; !stored && !known { // one that is stored may be of a later version
			_, err := k.cfg.Daemon.Parse(key, "")
			return nil, err
		}
		delete(next, key)
	}
	for _, key := range slices.Sorted(maps.Keys(c.Set)) {
		if next[key], err = k.cfg.Daemon.Parse(key, c.Set[key]); err != nil {
			return nil, err
		}
	}
	return next, nil
}

func (k *Keeper) judge(ctx context.Context, p proposal) verdict {
	warnings, err := k.cfg.Daemon.Check(ctx, p.Was, p.Next)
	var next siteconfig.Use
	if err == nil {
		next, err = k.cfg.Daemon.Plan(p.Next)
	}
	if err != nil {
		return verdict{Refusal: err.Error()}
	}
	own := next.Own()
	for _, key := range p.Set {
		if v, has := own[key]; has && !v.Equal(p.Next[key]) {
			warnings = append(warnings, fmt.Sprintf("%s stays %s, because the peer's own %s wins; "+
				"remove it there, and set it again", key, cmp.Or(v.String(), "empty"), v.Source))
		}
	}
	return verdict{Warnings: warnings}
}

// ask has every running peer judge a change. One that knows no settings refuses it if it sets something.
func (k *Keeper) ask(ctx context.Context, p proposal) (warnings []string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, checkTime)
	defer cancel()
	peers := slices.DeleteFunc(k.cfg.Peers(), func(p adminapi.PeerInfo) bool { return p.Witness || p.State != adminapi.Alive })
	verdicts := make([]verdict, len(peers))
	var asking sync.WaitGroup
	for i, peer := range peers {
		asking.Go(func() { verdicts[i] = k.verdictOf(ctx, peer.Name, p) })
	}
	asking.Wait()
	refusals, doubts := findings{}, findings{}
	for i, v := range verdicts {
		refusals.add(peers[i].Name, v.Refusal)
		doubts.add(peers[i].Name, v.Warnings...)
	}
	if len(refusals) > 0 {
		return nil, errors.New(strings.Join(refusals.sentences(len(peers)), "; "))
	}
	return doubts.sentences(len(peers)), nil
}

func (k *Keeper) verdictOf(ctx context.Context, peer string, p proposal) (v verdict) {
	if peer == k.cfg.Self {
		return k.judge(ctx, p)
	}
	err := peerhttp.Named(peer, k.cfg.Do).Call(ctx, http.MethodPost, adminwire.Prefix+"settings/check", p, &v)
	if err != nil {
		v.Refusal = fmt.Sprintf("the daemon could not be asked (%v): try again when `rookery status` shows that peer as ready or as down", err)
	}
	return v
}

// findings are the names of the peers that have said each text.
type findings map[string][]string

func (f findings) add(peer string, texts ...string) {
	for _, text := range texts {
		if text != "" {
			f[text] = append(f[text], peer)
		}
	}
}

// sentences name the peers, unless all that were asked agree.
func (f findings) sentences(asked int) (all []string) {
	for _, text := range slices.Sorted(maps.Keys(f)) {
		if peers := f[text]; len(peers) < asked {
			text = "on " + strings.Join(peers, ", ") + ", " + text
		}
		all = append(all, text)
	}
	return all
}

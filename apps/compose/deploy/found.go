package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/apps/compose/binds"
	"github.com/rundigitalplatform/rookery/apps/compose/found"
	"github.com/rundigitalplatform/rookery/apps/compose/translate"
	"github.com/rundigitalplatform/rookery/volume"
)

// The answers to data of an earlier installation.
const (
	UseFound    = "use"
	IgnoreFound = "ignore"
)

// FoundOptions say what becomes of the project's data that this machine's disks have from an earlier installation.
type FoundOptions struct {
	// Answer is [UseFound] or [IgnoreFound]. Without it Ask, unless that is nil, returns one for a text that lists the
	// data. Without any answer, `up` fails.
	Answer string
	Ask    func(offer string) string
}

// recovery is the first part of root's `up` on a peer. It makes claims of the data that the user accepts, and registers
// their folders. The rest of `up` then finds a project that is down.
type recovery struct {
	u *upgrade
	// live: the project gets live folders on this machine.
	live bool
}

// recoverData does nothing unasked while all services exist. An adoption has its own data.
func (u *upgrade) recoverData(ctx context.Context) error {
	site := &u.survey.Site
	asked := u.options.Found.Answer == UseFound
	starts := slices.ContainsFunc(u.services, func(name string) bool { return u.before.running(name) == nil })
	if asked && !u.isRootOnPeer() {
		return errors.New("--found=use needs root on the peer that has the disk")
	} else if !starts && !asked || !u.isRootOnPeer() || u.client.Unattended != nil || u.options.Amend != nil {
		return nil
	}
	if err := u.observe(); err != nil {
		return err
	}
	mode := cmp.Or(modeOf(u.options.Folders), site.Folders.Mode)
	if mode == "" && u.isNew() && u.mayMountPaths() {
		mode = u.client.Folders
	}
	r := recovery{u: u, live: mode == compose.LiveFolders}
	offer, err := r.offer(ctx)
	if err != nil {
		return fmt.Errorf("look for earlier data on this machine's disks: %w", err)
	}
	return r.settle(ctx, offer)
}

// offer searches the disks unasked only if a claim is new, or may be once an image is pulled: that wakes them all.
func (r recovery) offer(ctx context.Context) (none found.Offer, _ error) {
	items, err := r.items(ctx, nil)
	asked := r.u.options.Found.Answer == UseFound
	unpulled := func(service string) bool { return r.u.survey.Site.Images[service].ID == "" }
	if err != nil || len(items) == 0 && !asked && !slices.ContainsFunc(r.u.services, unpulled) {
		return none, err
	}
	findings, err := r.u.client.machine().Find(ctx)
	if errors.Is(err, fs.ErrNotExist) { // no socket, which a project without folders does not need otherwise
		findings.Unread, err = []string{"this machine's disks are not searched for earlier data: " + err.Error()}, nil
	} else if len(findings.Data) > 0 {
		items, err = r.items(ctx, findings.Data)
	}
	if names := found.Candidates(items, findings.Data); len(names) > 0 {
		findings, err = r.u.client.machine().Find(ctx, names...)
	}
	if err != nil || len(items) == 0 && !asked {
		return none, err
	}
	return found.Match(r.u.Namespace, items, findings, folder.SpanOf)
}

// items are the claims that could take some data.
func (r recovery) items(ctx context.Context, data []folder.Found) ([]found.Item, error) {
	places, err := r.places(ctx, data)
	if err != nil {
		return nil, err
	}
	items := found.Items(r.plannedClaims(places, data), places)
	return found.Existing(items, r.u.survey.Site.Claims, data, r.u.options.Found.Answer == UseFound), nil
}

// places leaves out the sources that the project has decided on.
func (r recovery) places(ctx context.Context, data []folder.Found) (map[string]found.Place, error) {
	u, decided := r.u, r.u.survey.Site.Folders
	if cmp.Or(decided.Peer, u.survey.Site.Local) != u.survey.Site.Local {
		return nil, nil
	}
	sources := filter(binds.Sources(u.model, translate.OfMachine), func(s binds.Source) bool {
		return decided.Sources[s.Key].Path == "" && (r.live || !path.IsAbs(s.Key))
	})
	if len(sources) == 0 {
		return nil, nil
	}
	entries, err := u.client.machine().List(ctx)
	if err != nil {
		return nil, fmt.Errorf("this machine's daemon has to run, in this version: %w", err)
	}
	disk, err := u.disk(ctx)
	if err != nil {
		return nil, err
	}
	return found.Places(disk, sources, entries, data)
}

// plannedClaims returns the claims that the project would get with these places as its folders. One that exists, but that
// no `up` has written yet, names its volume: an interrupted recovery has made it, or a restore.
func (r recovery) plannedClaims(places map[string]found.Place, data []folder.Found) (all []*v1.PersistentVolumeClaim) {
	for _, object := range translate.Translate(r.u.model, r.trialSite(places, data)).Objects {
		claim, is := object.(*v1.PersistentVolumeClaim)
		if !is {
			continue
		}
		_, placed := places[claim.Annotations[alias.SourceAnnotation]]
		old, ofPath := r.u.survey.Site.Claims[claim.Name], translate.IsOfPath(claim)
		if old != nil && !r.u.has(old) && (ofPath || old.Status.Phase != v1.ClaimBound) {
			claim.Spec.VolumeName = old.Spec.VolumeName
		}
		if placed || !ofPath {
			all = append(all, claim)
		}
	}
	return all
}

// trialSite has the places as live folders. An image that is not pulled yet has the VOLUMEs for which there is data.
func (r recovery) trialSite(places map[string]found.Place, data []folder.Found) compose.Site {
	site := r.u.survey.Site
	site.Folders = compose.Folders{Mode: compose.LiveFolders, Peer: site.Local, Here: true, Sources: map[string]compose.Folder{}}
	for _, s := range binds.Sources(r.u.model, translate.OfMachine) {
		site.Folders.Sources[s.Key] = compose.Folder{Path: s.Path, Stays: "it is not offered"}
	}
	for key, p := range places {
		site.Folders.Sources[key] = compose.Folder{Top: key, Path: p.Path, File: p.File}
	}
	site.Images = map[string]compose.Image{}
	maps.Copy(site.Images, r.u.survey.Site.Images)
	for _, f := range data {
		service, target, anonymous := strings.Cut(f.Source, ":")
		image := site.Images[service]
		if anonymous && f.Namespace == r.u.Namespace && image.ID == "" && !slices.Contains(image.Volumes, target) {
			image.Volumes = append(slices.Clip(image.Volumes), target)
			site.Images[service] = image
		}
	}
	return site
}

// settle gets the user's answer to an offer, and carries it out.
func (r recovery) settle(ctx context.Context, offer found.Offer) error {
	for _, warning := range offer.Warnings() {
		r.u.warn("volumes", "%s", warning)
	}
	o := r.u.options.Found
	switch {
	case len(offer.Missing) > 0 && (o.Answer != IgnoreFound || r.u.client.DryRun):
		return offer.MissingError()
	case len(offer.Items)+len(offer.Newer) == 0 && len(offer.Others) > 0 && o.Answer == UseFound:
		return errors.New("--found=use cannot replace the volumes that the project has now, so nothing was changed: " +
			"follow the warnings, or leave out that flag to keep them")
	case len(offer.Items)+len(offer.Missing) == 0:
		if o.Answer == UseFound {
			r.u.warn("volumes", "--found=use has no effect: no earlier data was found that a new volume could take")
		}
		return nil
	case r.u.client.DryRun:
		return errors.New(offer.String() + "A dry run ends here, since all else depends on what becomes of that data")
	case o.Answer == "" && o.Ask != nil:
		o.Answer = o.Ask(offer.String())
	}
	switch o.Answer {
	case UseFound:
		return r.use(ctx, offer)
	case IgnoreFound:
		return r.ignore(slices.Concat(offer.Items, offer.Missing))
	}
	return errors.New(offer.String() + found.Choices)
}

func (r recovery) use(ctx context.Context, offer found.Offer) error {
	for _, item := range offer.Empty {
		r.u.warn("volumes", "%s begins empty: no earlier data of it was found on this machine", item.Name())
	}
	for _, item := range offer.Items {
		if err := r.take(ctx, item); err != nil {
			return fmt.Errorf("give %s its earlier data: %w. No data was deleted, and the next `up` goes on", item.Name(), err)
		}
	}
	return r.u.look(ctx)
}

// take makes the claim without the project's label, so that the project stays a new one until `up` has written it.
func (r recovery) take(ctx context.Context, item found.Item) error {
	claim := item.Claim.DeepCopy()
	delete(claim.Labels, compose.ProjectLabel)
	delete(claim.Annotations, volume.ImportAnnotation)
	request := folder.TakeRequest{Dir: item.Data.Dir, Name: item.Data.Name, Claim: *claim}
	if err := r.u.client.machine().Take(ctx, request); err != nil {
		return err
	}
	r.u.note("volumes", "%s has its earlier data: %s", item.Name(), found.Describe(*item.Data))
	if item.Place.Path == "" || !r.live {
		return nil
	}
	return r.register(ctx, claim, item.Place)
}

// register makes a place the folder of a claim that has its data. One that was restored by hand gets its source first.
func (r recovery) register(ctx context.Context, claim *v1.PersistentVolumeClaim, place found.Place) error {
	source := map[string]any{
		"labels":      map[string]string{alias.KindLabel: claim.Labels[alias.KindLabel]},
		"annotations": map[string]string{alias.SourceAnnotation: claim.Annotations[alias.SourceAnnotation]},
	}
	if err := r.u.patch(ctx, key{kindClaim, claim.Name}, source, "metadata"); err != nil {
		return err
	}
	return r.u.client.machine().Register(ctx, folder.Entry{
		Namespace: claim.Namespace, Claim: claim.Name, Path: place.Path, File: place.File,
		Wins: folder.TheVolume, Covered: place.Cover,
	})
}

func (r recovery) ignore(items []found.Item) error {
	for _, item := range items {
		if item.Data != nil && item.Claim.Spec.VolumeName == "" {
			r.u.warn("volumes", "%s begins without its earlier data, which stays in %s", item.Name(), item.Data.Dir)
		}
		if !item.Place.Cover {
			continue
		}
		aside, err := item.Place.SetAside()
		if err != nil {
			return err
		}
		r.u.warn("volumes", "%s was left from a live folder, and is renamed to %s", item.Place.Path, aside)
	}
	return nil
}

package images

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/google/renameio/v2"
	"k8s.io/kubernetes/pkg/credentialprovider"

	"github.com/rundigitalplatform/rookery/runtime"
)

// book is what is remembered of images that were pulled. The file is JSON.
type book struct {
	Images map[string]*entry `json:"images,omitempty"` // by id
	// Pulling counts the pulls under way by reference: what they had brought when the
	// power went counts as pulled, by nobody knows whom.
	Pulling map[string]int `json:"pulling,omitempty"`
	// Known are the names by digest, at registries, of images that came from other peers or from archives, by id.
	Known map[string][]string `json:"known,omitempty"`
	// Runs are the images that workloads last ran, by [Use.key].
	Runs map[string]*record `json:"runs,omitempty"`
	// Kept are the images that wait for an update, by what is to be updated.
	Kept map[string]kept `json:"kept,omitempty"`
	// Proxied are the registries that only the engine reaches.
	Proxied []string `json:"proxied,omitempty"`
}

// entry is one image.
type entry struct {
	Refs   []string           `json:"refs"` // it was pulled by
	Access map[string]*access `json:"access,omitempty"`
	Pulled time.Time          `json:"pulled"`
	Used   time.Time          `json:"used"`
	// Loaded says that it is a copy of one that was loaded by hand: it is everybody's, but may be removed until a pod has used it.
	Loaded bool `json:"loaded,omitempty"`
	// Named are the names under which it was loaded by hand before it was pulled under another. These stay everybody's.
	Named []string `json:"named,omitempty"`
}

// access says who may use an image without asking its registry, by repository.
type access struct {
	Anyone  bool    `json:"anyone,omitempty"` // it was pulled without a login of a pod's
	Secrets []Login `json:"secrets,omitempty"`
}

// Login is one that an image was pulled with, or that a pod has. The hash is kubelet's, salted by nothing: the
// file is readable by root only.
type Login struct {
	Namespace, Name, UID, Hash string
}

// maxSecrets of an image: more are not remembered, and their pods ask the registry.
const maxSecrets = 100

func readBook(path string) (book, error) {
	b := book{Images: map[string]*entry{}, Pulling: map[string]int{}, Known: map[string][]string{}, Runs: map[string]*record{}}
	data, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return b, nil
	}
	if err == nil {
		err = json.Unmarshal(data, &b)
	}
	if b.Images == nil {
		b.Images = map[string]*entry{}
	}
	if b.Pulling == nil {
		b.Pulling = map[string]int{}
	}
	if b.Known == nil {
		b.Known = map[string][]string{}
	}
	if b.Runs == nil {
		b.Runs = map[string]*record{}
	}
	maps.DeleteFunc(b.Runs, func(_ string, r *record) bool { return r == nil })
	if err != nil {
		return b, fmt.Errorf("read %s: %w", path, err)
	}
	return b, nil
}

// save writes the book; a failure is told, and costs no more than what New says.
func (m *Manager) save() {
	m.saving.Lock()
	defer m.saving.Unlock()
	m.mu.Lock()
	data, err := json.Marshal(m.book)
	m.mu.Unlock()
	if err == nil {
		err = writeBook(m.cfg.File, data)
	}
	if err != nil {
		m.cfg.Logger.Warn("remember what was pulled", "err", err)
	}
}

func writeBook(file string, data []byte) error {
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	return renameio.WriteFile(file, data, 0o600, renameio.WithTempDir(filepath.Dir(file)))
}

// loaded says whether an image was loaded by hand, here or on the peer that it was copied from.
func (b *book) loaded(id string) bool { return b.Images[id] == nil || b.Images[id].Loaded }

// begin and end bracket a pull.
func (b *book) begin(ref string) { b.Pulling[ref]++ }

func (b *book) end(ref string) {
	if b.Pulling[ref]--; b.Pulling[ref] <= 0 {
		delete(b.Pulling, ref)
	}
}

// pulled notes an image that a pull brought; login nil: without one of a pod's. An image
// that was here before and is not in the book was loaded by hand, and stays so.
func (b *book) pulled(ref string, image runtime.Image, login *credentialprovider.TrackedAuthConfig, now time.Time) {
	e := b.Images[image.ID]
	if e == nil {
		e = &entry{Access: map[string]*access{}, Pulled: now}
		b.Images[image.ID] = e
	}
	e.Used = now
	if !slices.Contains(e.Refs, ref) {
		e.Refs = append(e.Refs, ref)
	}
	b.allow(e, ref, login)
}

// allow lets the pods that have this login use the image.
func (b *book) allow(e *entry, ref string, login *credentialprovider.TrackedAuthConfig) {
	if e.Access == nil {
		e.Access = map[string]*access{}
	}
	a := e.Access[repository(ref)]
	if a == nil {
		a = &access{}
		e.Access[repository(ref)] = a
	}
	if login == nil || login.Source == nil || login.Source.Secret == nil {
		a.Anyone = true
		return
	}
	s := loginOf(login)
	i := slices.IndexFunc(a.Secrets, func(have Login) bool { return have.UID == s.UID && have.Name == s.Name })
	switch {
	case i >= 0:
		a.Secrets[i] = s
	case len(a.Secrets) < maxSecrets:
		a.Secrets = append(a.Secrets, s)
	}
}

// loginOf is empty for a login that is not from a Secret.
func loginOf(login *credentialprovider.TrackedAuthConfig) Login {
	if login.Source == nil || login.Source.Secret == nil {
		return Login{}
	}
	from := login.Source.Secret
	return Login{from.Namespace, from.Name, from.UID, login.AuthConfigHash}
}

// allowed says whether a pod with these logins may use a local image without asking
// its registry. Whatever was not pulled is everybody's.
func (b *book) allowed(ref, id string, logins []credentialprovider.TrackedAuthConfig) bool {
	e := b.Images[id]
	if e == nil {
		return b.Pulling[ref] == 0
	}
	if e.Loaded || slices.ContainsFunc(e.Named, func(name string) bool { return is(ref, name) }) {
		return true
	}
	a := e.Access[repository(ref)]
	if a == nil {
		return false
	}
	if a.Anyone {
		return true
	}
	for i := range logins {
		if b.lets(ref, id, loginOf(&logins[i])) {
			return true
		}
	}
	return false
}

// lets says whether an image was pulled with this login.
func (b *book) lets(ref, id string, login Login) bool {
	e := b.Images[id]
	if e == nil || e.Access[repository(ref)] == nil || login == (Login{}) {
		return false
	}
	for _, have := range e.Access[repository(ref)].Secrets {
		same := have.UID == login.UID && have.Name == login.Name && have.Namespace == login.Namespace
		if same || have.Hash != "" && have.Hash == login.Hash {
			return true
		}
	}
	return false
}

// know notes the digests of an image that came from another peer.
func (b *book) know(id string, digests []string) {
	for _, digest := range digests {
		if !slices.Contains(b.Known[id], digest) {
			b.Known[id] = append(b.Known[id], digest)
		}
	}
}

// withDigest is the image that came from another peer and has this digest; empty if there is none.
func (b *book) withDigest(ref string) string {
	_, digest, ok := strings.Cut(ref, "@")
	if !ok {
		return ""
	}
	for _, name := range runtime.Names(ref) {
		for id, known := range b.Known {
			if slices.Contains(known, repository(name)+"@"+digest) {
				return id
			}
		}
	}
	return b.loadedAs(digest)
}

// complete adds the digests that are known here, before the engine's own.
func (b *book) complete(image runtime.Image) runtime.Image {
	known := b.Known[image.ID]
	if len(known) == 0 {
		return image
	}
	own := slices.DeleteFunc(slices.Clone(image.Digests), func(d string) bool { return slices.Contains(known, d) })
	image.Digests = slices.Concat(known, own)
	return image
}

// believe takes times that lie in the future for now: they were told by a clock that has
// been set back since, and their images would be young for as long as it was wrong. Times
// too far in the past do no harm, as nothing is too old in a daemon that is not as old itself.
func (b *book) believe(now time.Time) {
	for _, e := range b.Images {
		if e.Pulled.After(now) {
			e.Pulled = now
		}
		if e.Used.After(now) {
			e.Used = now
		}
	}
}

func (b *book) use(id string, at time.Time) {
	if e := b.Images[id]; e != nil {
		e.Used = at
	}
}

// inUse notes which images are in use. A copy of a loaded one that is stays from then on; true if there was one.
func (b *book) inUse(all []runtime.Image, named []string, now time.Time) (dropped bool) {
	b.believe(now)
	for i := range all {
		if all[i].Containers > 0 || names(named, &all[i]) {
			b.use(all[i].ID, now)
		}
		if all[i].Containers > 0 && b.loaded(all[i].ID) {
			dropped = b.drop(all[i].ID) || dropped
		}
	}
	return dropped
}

// drop makes an image one that was loaded by hand.
func (b *book) drop(id string) bool {
	_, ok := b.Images[id]
	delete(b.Images, id)
	return ok
}

// keep forgets images that are not here any more, nor arriving, and says whether there were any.
func (b *book) keep(all []runtime.Image, arriving []string) bool {
	n := len(b.Images) + len(b.Known)
	gone := func(id string) bool {
		return !slices.Contains(arriving, id) && !slices.ContainsFunc(all, func(image runtime.Image) bool { return image.ID == id })
	}
	maps.DeleteFunc(b.Images, func(id string, _ *entry) bool { return gone(id) })
	maps.DeleteFunc(b.Known, func(id string, _ []string) bool { return gone(id) })
	return len(b.Images)+len(b.Known) < n
}

// owns says whether all names of an image come from the book's pulls: a name that
// somebody else gave it is somebody else's interest in it.
func (e *entry) owns(image *runtime.Image) bool {
	for _, name := range image.Names {
		if !slices.ContainsFunc(e.Refs, func(ref string) bool { return is(ref, name) }) {
			return false
		}
	}
	return true
}

// is says whether a full name may be what ref stands for. Where short names are looked
// for is the machine's affair, so of these only what follows the registry counts.
func is(ref, name string) bool {
	candidates := runtime.Names(ref)
	if slices.Contains(candidates, name) {
		return true
	}
	if len(candidates) < 2 || strings.HasPrefix(name, "localhost/") {
		return false
	}
	_, rest, _ := strings.Cut(name, "/")
	return rest == strings.TrimPrefix(candidates[0], "localhost/")
}

// names says whether one of the references stands for the image.
func names(refs []string, image *runtime.Image) bool {
	for _, ref := range refs {
		if ref == image.ID || strings.HasSuffix(ref, "@"+image.ID) || slices.Contains(image.Digests, ref) {
			return true
		}
		for _, name := range image.Names {
			if is(ref, name) {
				return true
			}
		}
		for _, candidate := range runtime.Names(ref) { // a digest, of a short name
			if slices.Contains(image.Digests, candidate) {
				return true
			}
		}
	}
	return false
}

// repository is a reference without tag and digest.
func repository(ref string) string {
	ref, _, _ = strings.Cut(ref, "@")
	if i := strings.LastIndexByte(ref, ':'); i > strings.LastIndexByte(ref, '/') {
		ref = ref[:i]
	}
	return ref
}

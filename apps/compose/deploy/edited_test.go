package deploy

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/apps/compose/projectdir"
)

func filesOf(text string) compose.Files {
	return compose.Files{Files: []compose.File{{Name: "compose.yaml", Text: text}}}
}

func newEditor(t *testing.T, project string) *user {
	u := newUser(t, project)
	u.client.Unattended = &Unattended{Origin: "the console", Login: func(string) ([]byte, error) { return nil, nil }}
	return u
}

// edit replaces the files that had the text base, or none.
func (u *user) edit(base, text string) error {
	e := Edit{Model: u.model(text), Files: filesOf(text)}
	if base != "" {
		e.Base = filesOf(base).Version()
	}
	return u.do(func(ctx context.Context, p *Project) error { return p.Apply(ctx, e, Wait{}) })
}

// stored is the data of the Secret with the files; nil if there is none.
func (u *user) stored() map[string][]byte {
	secret, err := admin.CoreV1().Secrets(u.name).Get(u.t.Context(), compose.FilesName, metav1.GetOptions{})
	if err != nil {
		return nil
	}
	return secret.Data
}

func (u *user) wantStored(text string, unfinished bool) {
	u.t.Helper()
	data := u.stored()
	if _, open := data[compose.UnfinishedKey]; open != unfinished || string(data[compose.FilesKey]) != string(filesOf(text).JSON()) {
		u.t.Fatalf("stored is %q, want %q and unfinished: %v", data, text, unfinished)
	}
}

const (
	twoServices = "services: {web: {image: a, volumes: ['pages:/www']}, cache: {image: b}}\nvolumes: {pages: {}}"
	oneService  = "services: {web: {image: c, volumes: ['pages:/www']}}\nvolumes: {pages: {}}"
)

func TestAnEditIsPreviewedAppliedAndStored(t *testing.T) {
	t.Parallel()
	u := newEditor(t, "edit-stored")
	u.must(u.edit("", twoServices))
	u.wantStored(twoServices, false)
	u.must(u.edit(twoServices, twoServices))
	u.wantNoWrites()

	u.client.DryRun = true
	var gone []string
	u.must(u.do(func(ctx context.Context, p *Project) error {
		effects, err := p.Preview(ctx, Edit{Model: u.model(oneService), Base: filesOf(twoServices).Version()})
		for _, d := range filter(effects.Differences, func(d Difference) bool { return d.After == nil }) {
			gone = append(gone, keyOf(d.Before).String())
		}
		return err
	}))
	if u.wantNoWrites(); !slices.Contains(gone, "deployment/cache") || !slices.Contains(gone, "service/cache") {
		t.Errorf("the preview deletes %q", gone)
	}
	u.client.DryRun = false
	u.must(u.edit(twoServices, oneService))
	u.wantStates("web running")

	for _, base := range []string{twoServices, ""} {
		if err := u.edit(base, twoServices); !errors.Is(err, ErrEditedMeanwhile) {
			t.Errorf("an edit of outdated files: %v", err)
		}
		u.wantNoWrites()
	}
	u.must(u.down(DownOptions{}))
	u.wantStored(oneService, false)
	u.must(u.do(func(ctx context.Context, p *Project) error { return p.Delete(ctx) }))
	if left := u.objects(kindConfigMap, kindClaim, kindService); len(left) > 0 || u.stored() != nil {
		t.Errorf("left are %q and %q", left, u.stored())
	}
}

func TestAnInterruptedEditKeepsItsFilesAndSaysSo(t *testing.T) {
	t.Parallel()
	u := newEditor(t, "edit-killed")
	u.must(u.edit("", "services: {web: {image: a}}"))
	const next = "services: {web: {image: b}}"
	u.budget = 1
	u.fails(u.edit("services: {web: {image: a}}", next), "killed")
	u.wantStored(next, true)
	u.budget = -1
	u.must(u.edit(next, next))
	u.wantStored(next, false)
}

func TestDownGivesUpAnInterruptedEdit(t *testing.T) {
	t.Parallel()
	u := newEditor(t, "edit-given-up")
	u.must(u.edit("", oneService))
	u.budget = 1
	u.fails(u.edit(oneService, twoServices), "killed")
	u.budget = -1
	u.must(u.down(DownOptions{Services: []string{"web"}}))
	u.wantStored(twoServices, true)
	u.must(u.down(DownOptions{}))
	u.wantStored(twoServices, false)
}

func TestAnEditDoesNotMakeAnEmptyDirectoryOfAMissingFile(t *testing.T) {
	t.Parallel()
	u := newEditor(t, "edit-mounts")
	u.fails(u.edit("", "services: {web: {image: a, volumes: ['./site.conf:/site.conf:ro']}}"), "site.conf is not among the files")
	u.wantNoWrites()
}

func TestTheRefusalOfAnEditNamesNoFlag(t *testing.T) {
	t.Parallel()
	u := newEditor(t, "edit-flags")
	u.fails(u.edit("", "services: {web: {image: a, profiles: [b]}}"), "COMPOSE_PROFILES")
	u.wantNoWrites()
}

func TestUpStoresItsFilesOrDeletesOutdatedOnes(t *testing.T) {
	t.Parallel()
	const text = "services: {web: {image: a}}"
	u := newUser(t, "up-files")
	u.must(u.up(text, UpOptions{Files: new(filesOf(text))}))
	u.wantStored(text, false)
	u.must(u.up(text, UpOptions{Files: new(filesOf(text))}))
	u.wantNoWrites()
	u.must(os.WriteFile(filepath.Join(u.dir, "README.md"), nil, 0o600))
	u.must(u.up(text, UpOptions{Files: new(filesOf(text))}))
	if p, err := projectdir.Read(t.Context(), admin, u.name); err != nil || p.Omitted() != "README.md" {
		t.Errorf("a restore omits %q: %v", p.Omitted(), err)
	}
	u.must(u.up(text, UpOptions{Files: &compose.Files{}})) // as from standard input
	if u.stored() != nil {
		t.Errorf("outdated files stay: %q", u.stored())
	}
}

func TestWhatWouldStartIsKnownBeforehand(t *testing.T) {
	t.Parallel()
	const files = `services:
  db: {image: a}
  web: {image: a, depends_on: {db: {condition: service_started, restart: true}}}
  cache: {image: %s}`
	u, before := newEditor(t, "would-start"), fmt.Sprintf(files, "a")
	u.must(u.edit("", before))
	u.must(u.do(func(ctx context.Context, p *Project) error { return p.Stop(ctx, []string{"db", "web"}, nil) }))
	u.client.DryRun = true
	for _, c := range []struct {
		verb  podoptions.Verb
		named []string
		want  string
	}{
		{"start", []string{"web"}, "[db web]"},
		{"start", []string{"db"}, "[db]"},
		{"restart", []string{"db"}, "[db web]"},
		{"restart", []string{"cache"}, "[]"},
		{"restart", nil, "[db web]"},
		{"stop", nil, "[]"},
	} {
		u.must(u.do(func(ctx context.Context, p *Project) error {
			got, err := p.WouldStart(ctx, Scope{Named: c.named}, c.verb)
			if fmt.Sprint(got) != c.want {
				t.Errorf("%s %v would start %v, want %s", c.verb, c.named, got, c.want)
			}
			return err
		}))
	}
	u.must(u.do(func(ctx context.Context, p *Project) error {
		effects, err := p.Preview(ctx, Edit{Model: u.model(fmt.Sprintf(files, "b")), Base: filesOf(before).Version()})
		if got := fmt.Sprint(effects.Starts, effects.Recreates); got != "[db web] [cache]" {
			t.Errorf("the edit would start and recreate %s", got)
		}
		return err
	}))
}

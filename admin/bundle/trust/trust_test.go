package trust

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"k8s.io/client-go/kubernetes/fake"

	"github.com/rundigitalplatform/rookery/admin/bundle"
)

func TestAdmit(t *testing.T) {
	site := Records{"site": {Serial: 5, Digest: "five", Complete: true}, "cut": {Serial: 5, Digest: "five"}}
	for _, tt := range []struct {
		records      Records
		name         string
		serial       int64
		digest, want string
		add          bool
	}{
		{nil, "site", 9, "nine", "<nil>", false},
		{site, "site", 6, "six", "<nil>", false},
		{site, "site", 5, "five", "applied here already", false},
		{site, "cut", 5, "five", "<nil>", false},
		{site, "cut", 5, "other", "--serial 6", false},
		{site, "cut", 4, "four", "older than bundle 5", true},
		{site, "shop", 9, "nine", "takes cut, site", false},
		{site, "shop", 1, "one", "<nil>", true},
	} {
		err := tt.records.Admit(bundle.Info{Name: tt.name, Serial: tt.serial}, tt.digest, tt.add)
		if !strings.Contains(fmt.Sprint(err), tt.want) {
			t.Errorf("%s %d: %v, want %q", tt.name, tt.serial, err, tt.want)
		}
	}
}

func TestImagesAreSpentTwoBundlesLater(t *testing.T) {
	all := Records{"other": {Images: []string{"shared"}}}
	for i, step := range []struct{ images, spent string }{
		{"a db shared", ""}, {"b db", ""}, {"", ""}, {"c db", "a"}, {"d", "a b"}, {"a", "b c db"},
	} {
		info := bundle.Info{Name: "site", Serial: int64(i + 1)}
		for _, id := range strings.Fields(step.images) {
			info.Images = append(info.Images, bundle.Image{ID: id})
		}
		for range 2 { // the second is after an interruption
			if all["site"] = all.Begin(info, step.images); !slices.Equal(all["site"].Spent, strings.Fields(step.spent)) {
				t.Errorf("at bundle %d, %q are spent, want %q", i+1, all["site"].Spent, step.spent)
			}
		}
	}
}

func TestOnlyTheFirstBundleBringsAKey(t *testing.T) {
	_, public, err := bundle.GenerateKey("")
	if err != nil {
		t.Fatal(err)
	}
	key, err := bundle.ParsePublicKey(string(public))
	site, info := New(fake.NewSimpleClientset()), bundle.Info{Name: "site", Key: key.String()}
	if trusted, failed := site.Adopt(t.Context(), info); err != nil || failed != nil || !trusted {
		t.Fatalf("a new site: %v, %v, %v", trusted, err, failed)
	}
	applied := func(Records) (Record, error) { return Record{Serial: 1}, nil }
	if err := errors.Join(site.Update(t.Context(), "site", applied), site.Set(t.Context(), key, false)); err != nil {
		t.Fatal(err)
	}
	if trusted, err := site.Adopt(t.Context(), info); err != nil || trusted {
		t.Errorf("after it was distrusted: %v, %v", trusted, err)
	}
}

package main

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
)

func TestSubjectOfAKubeconfig(t *testing.T) {
	nobody := subject{}
	if err := nobody.complete(); err != nil || nobody.user != "admin" || !slices.Equal(nobody.groups, []string{adminapi.Group}) || nobody.hint() != "" {
		t.Errorf("nobody named: %+v, %v", nobody, err)
	}
	bob := subject{user: "bob", groups: []string{"developers"}}
	if err := bob.complete(); err != nil || bob.expires != 365*24*time.Hour || !strings.Contains(bob.hint(), "--group=developers") {
		t.Errorf("bob: %+v, %v, %q", bob, err, bob.hint())
	}
	for _, bad := range []subject{
		{user: "system:node:h1"}, {user: "system:kube-scheduler"}, {groups: []string{"x"}},
		{user: "bob", groups: []string{"system:nodes"}}, {user: "bob", groups: []string{""}},
	} {
		if err := bad.complete(); err == nil {
			t.Errorf("%+v was accepted", bad)
		}
	}
}

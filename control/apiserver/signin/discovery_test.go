package signin

import (
	"slices"
	"strings"
	"testing"

	"golang.org/x/oauth2"
)

func TestScopes(t *testing.T) {
	for _, tt := range []struct {
		set, listed string
		groups      bool
		want        string
	}{
		{want: "openid email profile"},
		{groups: true, want: "openid email profile"},
		{groups: true, listed: "openid groups", want: "openid email profile groups"},
		{listed: "openid groups", want: "openid email profile"},
		{set: "roles", groups: true, listed: "openid groups", want: "openid roles"},
		{set: "email openid", want: "openid email"},
	} {
		if got := scopes(strings.Fields(tt.set), tt.groups, strings.Fields(tt.listed)); !slices.Equal(got, strings.Fields(tt.want)) {
			t.Errorf("%+v: %q", tt, got)
		}
	}
}

func TestAuthStyle(t *testing.T) {
	for _, tt := range []struct {
		secret, supported string
		want              oauth2.AuthStyle
	}{
		{"", "", oauth2.AuthStyleInParams},
		{"", "client_secret_basic none", oauth2.AuthStyleInParams},
		{"x", "", oauth2.AuthStyleInHeader},
		{"x", "client_secret_post client_secret_basic", oauth2.AuthStyleInHeader},
		{"x", "client_secret_post", oauth2.AuthStyleInParams},
	} {
		if got := authStyle(tt.secret, strings.Fields(tt.supported)); got != tt.want {
			t.Errorf("%+v: %v", tt, got)
		}
	}
}

func TestMetadataOverAnOpenLine(t *testing.T) {
	const good = "https://id.example.com/a"
	for _, m := range []metadata{{}, {Authorization: good}, {Authorization: "http://id.example.com/a", Token: good}, {Authorization: "javascript:alert(1)", Token: good}, {Authorization: good, Token: "http://id.example.com/t"}} {
		if m.validate() == nil {
			t.Errorf("%+v is taken", m)
		}
	}
	if err := (metadata{Authorization: good, Token: good}).validate(); err != nil {
		t.Error(err)
	}
}

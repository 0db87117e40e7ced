package logins

import "testing"

func TestTheClosestLoginIsChosen(t *testing.T) {
	config := []byte(`{"auths": {"ghcr.io": {"username": "all"}, "ghcr.io/shop": {"username": "shop"},
		"https://ghcr.io/blog/": {"username": "blog"}, "quay.io/a": {"auth": "YTpw"},
		"https://index.docker.io/v1/": {"username": "hub"}}}`)
	for address, want := range map[string]string{
		"ghcr.io/shop": "shop", "ghcr.io/shop/web": "shop", "ghcr.io/shopping/web": "all", "ghcr.io/blog/web": "blog",
		"docker.io/shop/web": "hub", "registry-1.docker.io/shop/web": "hub", "quay.io/a/web": "a",
		"quay.io/b/web": "", "quay.io/a/../b": "", "ghcr.io.example/web": "", "ghcr.io:5000/web": "",
	} {
		if got, err := Credential(config, address); got.Username != want || err != nil {
			t.Errorf("%s: got %q, %v, want %q", address, got.Username, err, want)
		}
	}
	if got, err := For(config, "quay.io/a/web"); string(got) != `{"auths":{"quay.io/a/web":{"auth":"YTpw"}}}` {
		t.Errorf("got %s, %v", got, err)
	}
}

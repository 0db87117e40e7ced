package translate

import (
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"
)

// images keeps each pod on the architectures of its images, and gives it the logins that they need. Package images has
// chosen them, and reads `build` and `pull_policy`.
func (t *translation) images() {
	logins := map[string]bool{}
	for _, s := range t.services() {
		image := t.site.Images[s.Name]
		t.requireArchitectures(s, image.Architectures)
		t.reportBuild(s)
		secrets, secret := &s.pod.template.Spec.ImagePullSecrets, v1.LocalObjectReference{Name: image.Login}
		switch {
		case image.Login == "" || slices.Contains(*secrets, secret):
		case t.site.Logins[image.Login] == nil && t.site.LoginAdvice != "":
			t.refuse(s.key("image"), "the image is private: %s", t.site.LoginAdvice)
		case t.site.Logins[image.Login] == nil:
			registry, _, _ := strings.Cut(image.Reference, "/")
			t.refuse(s.key("image"), "the image is private, and this user has no login for it: "+
				"run `docker login %[1]s` or `podman login %[1]s`", registry)
		default:
			*secrets, logins[image.Login] = append(*secrets, secret), true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(logins)) {
		t.add(&v1.Secret{
			ObjectMeta: t.meta(name), Type: v1.SecretTypeDockerConfigJson,
			Data: map[string][]byte{v1.DockerConfigJsonKey: t.site.Logins[name]},
		})
	}
}

// requireArchitectures does not depend on the peers of today, so that it also holds for one that joins later.
func (t *translation) requireArchitectures(s *service, architectures []string) {
	rule := nodeRule{path: s.key("image"), label: v1.LabelArchStable}
	if len(architectures) == 1 {
		rule.value = architectures[0]
		t.require(s.pod, rule)
		return
	}
	for _, built := range []string{"amd64", "arm", "arm64"} { // those that Rookery is built for
		if len(architectures) > 0 && !slices.Contains(architectures, built) {
			rule.value, rule.negated = built, true
			t.require(s.pod, rule)
		}
	}
}

// reportBuild warns of the keys of a build that podman build cannot keep.
func (t *translation) reportBuild(s *service) {
	if s.Build == nil {
		return
	}
	for key, reason := range unkeptBuildKeys(s.Build) {
		t.warn(s.key("build."+key), "it has no effect: %s", reason)
	}
}

func unkeptBuildKeys(b *types.BuildConfig) map[string]string {
	const cache, attestations = "a build uses the layer cache of this machine's Podman", "the peers take no attestations"
	asked := func(value string) bool { return value != "" && value != "false" }
	insecure := slices.DeleteFunc(slices.Clone(b.Entitlements), func(e string) bool { return e == "network.host" })
	all := map[string]string{}
	add := func(set bool, key, reason string) {
		if set {
			all[key] = reason
		}
	}
	add(len(b.CacheFrom) > 0, "cache_from", cache)
	add(len(b.CacheTo) > 0, "cache_to", cache)
	add(b.Privileged, "privileged", "Podman builds without privileges")
	add(len(insecure) > 0, "entitlements", "Podman builds without privileges")
	add(b.Isolation != "" && b.Isolation != "default", "isolation", "it is for Windows containers")
	add(asked(b.Provenance), "provenance", attestations)
	add(asked(b.SBOM), "sbom", attestations)
	return all
}

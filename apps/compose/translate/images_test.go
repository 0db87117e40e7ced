package translate

import (
	"fmt"
	"testing"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
)

func TestPodsKeepToTheArchitecturesOfTheirImages(t *testing.T) {
	for want, architectures := range map[string][]string{
		"[]": {"386", "amd64", "arm", "arm64"}, "[In [arm64]]": {"arm64"}, "[NotIn [arm]]": {"amd64", "arm64", "s390x"},
	} {
		site := threePeers()
		site.Images = map[string]compose.Image{"web": {Reference: "web:1", Architectures: architectures}}
		var have []string
		if affinity := translatedAt(t, site, "services: {web: {image: web}}").template("web").Spec.Affinity; affinity != nil {
			for _, r := range affinity.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution.NodeSelectorTerms[0].MatchExpressions {
				have = append(have, fmt.Sprintf("%s %v", r.Operator, r.Values))
			}
		}
		if fmt.Sprint(have) != want {
			t.Errorf("an image for %v runs on %v, want %s", architectures, have, want)
		}
	}
}

func TestPrivateImageGetsItsLogin(t *testing.T) {
	const file = "services: {web: {image: reg.test/web}, other: {image: other}}"
	site := threePeers()
	site.Images = map[string]compose.Image{"web": {Reference: "reg.test/web:1", Login: "login"}}
	translatedAt(t, site, file).wantFinding(compose.Refusal, "services.web.image", "docker login reg.test")

	site.Logins = map[string][]byte{"login": []byte(`{"auths":{}}`)}
	o := translatedAt(t, site, file)
	o.wantQuiet()
	if secret := objectOf[*v1.Secret](o, "login"); string(secret.Data[v1.DockerConfigJsonKey]) != `{"auths":{}}` {
		t.Errorf("the Secret is %+v", secret)
	}
	if len(o.template("web").Spec.ImagePullSecrets) != 1 || len(o.template("other").Spec.ImagePullSecrets) != 0 {
		t.Error("only web should have the imagePullSecret")
	}
}

package fetch

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/rundigitalplatform/rookery/api/delivery"
)

type stored struct {
	Type string
	Body []byte
}

// recorded is a registry's content by path; see testdata/README.md.
type recorded map[string]stored

func newRegistry(t *testing.T) (all recorded, request func(name string) Request) {
	text, err := os.ReadFile("testdata/registry.json")
	must(t, errors.Join(err, json.Unmarshal(text, &all)))
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, given, _ := r.BasicAuth(); given != password {
			w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
			w.WriteHeader(http.StatusUnauthorized)
		} else if have, ok := all[r.URL.Path]; !ok {
			w.WriteHeader(http.StatusNotFound)
		} else {
			w.Header().Set("Content-Type", have.Type)
			w.Header().Set("Content-Length", fmt.Sprint(len(have.Body)))
			if strings.Contains(r.URL.Path, "/manifests/") {
				w.Header().Set("Docker-Content-Digest", digest.FromBytes(have.Body).String())
			}
			w.Write(have.Body)
		}
	}))
	t.Cleanup(web.Close)
	host := web.Listener.Addr().String()
	login := fmt.Appendf(nil, `{"auths":{"%s/other":{"auth":"eDp5"},%[1]q:{"username":"u","password":%q}}}`, host, password)
	return all, func(name string) Request {
		return Request{
			Origin: delivery.Origin{OCI: &delivery.OCI{Reference: host + "/" + name, PlainHTTP: true}},
			Secret: map[string][]byte{delivery.SecretRegistries: login},
		}
	}
}

// push stores one layer under the tag v1, and returns the manifest's digest.
func (all recorded) push(repository, config, title string, layer []byte) digest.Digest {
	d := ocispec.Descriptor{
		MediaType: "application/vnd.cncf.flux.content.v1.tar+gzip", Digest: digest.FromBytes(layer), Size: int64(len(layer)),
		Annotations: map[string]string{ocispec.AnnotationTitle: title},
	}
	manifest, _ := json.Marshal(ocispec.Manifest{Config: ocispec.Descriptor{MediaType: config}, Layers: []ocispec.Descriptor{d}})
	all["/v2/"+repository+"/blobs/"+d.Digest.String()] = stored{Body: layer}
	all["/v2/"+repository+"/manifests/v1"] = stored{ocispec.MediaTypeImageManifest, manifest}
	return digest.FromBytes(manifest)
}

const (
	fluxConfig = "application/vnd.cncf.flux.config.v1+json"
	pushed     = "apps/a.yaml=kind: A b.yaml=kind: B"
)

func TestArtifacts(t *testing.T) {
	all, request := newRegistry(t)
	version := gets(t, request("tagged:v1"), pushed)
	if version.Name != "v1@"+version.ID[:15] {
		t.Errorf("its name is %s", version.Name)
	}
	gets(t, request("tagged@"+version.ID), pushed)
	fails(t, request("tagged:v2"), "does not have it")
	fails(t, withSecret(request("tagged:v1"), delivery.SecretRegistries, ""), "refuses access")
	fails(t, withSecret(request("tagged:v1"), delivery.SecretRegistries, `{"auths":"s3cret"}`), "malformed")

	layer := zipped(archiveOf(t, "./ a=1"))
	all.push("flux", fluxConfig, "", layer)
	gets(t, request("flux:v1"), "a=1")
	all.push("image", ocispec.MediaTypeImageConfig, "", layer)
	fails(t, request("image:v1"), "container image")
	all.push("title", fluxConfig, "../a", []byte("1"))
	fails(t, request("title:v1"), "leads out")
	all.push("changed", fluxConfig, "a", []byte("1"))
	all["/v2/changed/blobs/"+digest.FromString("1").String()] = stored{Body: []byte("2")}
	fails(t, request("changed:v1"), "does not match its digest")
}

func TestCosignSignatures(t *testing.T) {
	all, request := newRegistry(t)
	trusted, err := os.ReadFile("testdata/cosign.pub")
	must(t, err)
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	der, err := x509.MarshalPKIXPublicKey(private.Public())
	must(t, err)
	other := string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}))
	name, err := ParseKey(string(trusted))
	must(t, err)

	for repository, suffix := range map[string]string{"tagged": ".sig", "bundled": ""} {
		r := request(repository + ":v1")
		refused := func(words string) {
			t.Helper()
			if err := fails(t, r, words); !errors.Is(err, ErrSignature) {
				t.Errorf("%v is not ErrSignature", err)
			}
		}
		r.Keys = []string{other}
		refused("none of its signatures")
		r.Keys = []string{other, string(trusted)}
		version := gets(t, r, pushed)
		if version.Signer != name {
			t.Errorf("signed by %q, want %q", version.Signer, name)
		}
		next := all.push(repository, fluxConfig, "a", []byte("1"))
		refused("it has no signature")
		tag := "/v2/" + repository + "/manifests/sha256-"
		all[tag+next.Encoded()+suffix] = all[tag+digest.Digest(version.ID).Encoded()+suffix]
		refused("none of its signatures")
	}
}

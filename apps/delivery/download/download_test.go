package download

import (
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/rundigitalplatform/rookery/api/delivery"
)

// serve answers with the contents of paths, to the user ci only, and redirects where one begins with "-> ".
func serve(t *testing.T, contents map[string]string) (host string, secret map[string][]byte) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		content, found := contents[r.URL.Path]
		if user, password, _ := r.BasicAuth(); user+":"+password != "ci:token" {
			w.Header().Set("WWW-Authenticate", `Basic realm="charts"`)
			w.WriteHeader(http.StatusUnauthorized)
		} else if target, redirects := strings.CutPrefix(content, "-> "); redirects {
			http.Redirect(w, r, target, http.StatusFound)
		} else if !found {
			http.NotFound(w, r)
		} else {
			w.Header().Set("Content-Type", ocispec.MediaTypeImageManifest)
			if strings.HasPrefix(r.URL.Path, "/files/") { // as Apache with `AddEncoding gzip .tgz`
				w.Header().Set("Content-Encoding", "gzip")
			}
			fmt.Fprint(w, content)
		}
	}))
	t.Cleanup(server.Close)
	host = server.Listener.Addr().String()
	return host, map[string][]byte{
		delivery.SecretCA:         pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}),
		delivery.SecretRegistries: fmt.Appendf(nil, `{"auths": {%q: {"username": "ci", "password": "token"}}}`, host),
	}
}

func repositories() map[string]string {
	contents := map[string]string{
		"/charts/index.yaml": fmt.Sprintf(`apiVersion: v1
entries:
  web:
  - urls:
    - web-2.0.0-rc.1.tgz
    version: 2.0.0-rc.1
  - description: |
      Two

      paragraphs.
    digest: %s
    urls:
    - /files/web-1.10.0.tgz
    version: 1.10.0
  - {version: 1.9.0, urls: [web-1.9.0.tgz]}
  - {version: 1.8.0, urls: [web-1.9.0.tgz], digest: abc}
  - {version: 1.7.0, urls: [moved.tgz]}
  other: [this is not parsed
`, digest.FromString("1.10.0").Encoded()),
		"/json/index.yaml":      `{"entries": {"web": [{"version": "v1.9.0", "urls": ["../charts/web-1.9.0.tgz"]}]}}`,
		"/page/index.yaml":      "<html>",
		"/files/web-1.10.0.tgz": "1.10.0", "/charts/web-1.9.0.tgz": "1.9.0",
		"/charts/moved.tgz":        "-> http://127.0.0.1:1/web.tgz",
		"/v2/charts/web/tags/list": `{"tags": ["latest", "1.0.0", "1.1.0_b", "2.0.0"]}`,
	}
	for tag, mediaType := range map[string]string{"1.0.0": chartLayer, "1.1.0_b": chartLayer, "2.0.0": ocispec.MediaTypeImageLayer} {
		layer := ocispec.Descriptor{MediaType: mediaType, Digest: digest.FromString(tag), Size: int64(len(tag))}
		manifest, _ := json.Marshal(ocispec.Manifest{Layers: []ocispec.Descriptor{layer}})
		contents["/v2/charts/web/manifests/"+tag] = string(manifest)
		contents["/v2/charts/web/blobs/"+layer.Digest.String()] = tag
	}
	return contents
}

func TestChart(t *testing.T) {
	host, secret := serve(t, repositories())
	for _, c := range []struct{ repository, name, version, without, want, fails string }{
		{repository: "https://HOST/charts", name: "web", want: "1.10.0"},
		{repository: "https://HOST/charts/", name: "web", version: "~1.9", want: "1.9.0"},
		{repository: "https://HOST/json", name: "web", version: "1.9.0", want: "1.9.0"},
		{repository: "https://HOST/json", name: "db", fails: `no chart "db"`},
		{repository: "https://HOST/page", name: "web", fails: "not the index of a Helm repository"},
		{repository: "https://HOST/charts", name: "web", version: "3.0.0", fails: "its newest is 2.0.0-rc.1"},
		{repository: "https://HOST/charts", name: "web", version: "1.8.0", fails: "does not have the digest"},
		{repository: "https://HOST/charts", name: "web", version: "1.7.0", fails: "only HTTPS"},
		{repository: "https://me:hidden@HOST/none?hidden", name: "web", fails: "answers 404"},
		{repository: "https://HOST/charts", name: "web", without: delivery.SecretCA, fails: "put its CA into ca.crt"},
		{repository: "https://HOST/charts", name: "web", without: delivery.SecretRegistries, fails: "put a login for"},
		{repository: "oci://HOST/charts", name: "web", version: "1.0.0", want: "1.0.0"},
		{repository: "oci://HOST/charts", name: "web:1.0.0", want: "1.0.0"},
		{repository: "oci://HOST/charts/", name: "web", version: "1.x", want: "1.1.0_b"},
		{repository: "oci://HOST/charts", name: "web", version: "2.0.0", fails: "not a Helm chart"},
		{repository: "oci://HOST/charts", name: "web", without: delivery.SecretRegistries, fails: "put a login for"},
	} {
		// The login of the Git repository would fit, and must not be sent.
		given := map[string][]byte{delivery.SecretUsername: []byte("ci"), delivery.SecretPassword: []byte("token")}
		for key, value := range secret {
			if key != c.without {
				given[key] = value
			}
		}
		client, err := New(given)
		if err != nil {
			t.Fatal(err)
		}
		got, err := client.Chart(t.Context(), strings.Replace(c.repository, "HOST", host, 1), c.name, c.version)
		message := fmt.Sprint(err)
		if string(got) != c.want || !strings.Contains(message, c.fails) || strings.Contains(message, "hidden") {
			t.Errorf("%+v: got %q, %v", c, got, err)
		}
	}
}

func TestALoginDoesNotFollowARedirectToAnotherPort(t *testing.T) {
	other, _ := serve(t, map[string]string{"/a": "there"})
	host, secret := serve(t, map[string]string{"/a": "here", "/near": "-> /a", "/far": "-> https://" + other + "/a"})
	client, err := New(secret)
	if err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]string{"/near": "here", "/far": "answers 401"} {
		if got, err := client.File(t.Context(), "https://"+host+path); !strings.Contains(fmt.Sprint(string(got), err), want) {
			t.Errorf("%s: got %q, %v, want %q", path, got, err, want)
		}
	}
}

func TestALargeIndexTakesLittleMemory(t *testing.T) {
	version := `{"version": "1.0.0", "urls": ["a.tgz"], "keywords": [` + strings.Repeat(`"word", `, 100) + `"word"]}`
	block := "entries:\n  big:\n" + strings.Repeat("  - "+version+"\n", 1000) + "  web:\n  - " + version + "\nother: 1\n"
	for style, text := range map[string]string{
		"JSON":   `{"entries": {"big": [` + strings.Repeat(version+",", 1000) + `{}], "web": [` + version + `]}}`,
		"Helm's": block,
		"other":  strings.NewReplacer("\n", "\r\n", "  -", "      -", "  ", "    ", "web", `"web"`).Replace(block),
	} {
		for name, want := range map[string]string{"web": "a.tgz", "wbe": "it has no chart"} {
			index := []byte(text)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			got := fmt.Sprint(findEntry(index, name, ""))
			runtime.ReadMemStats(&after)
			if took := int(after.TotalAlloc - before.TotalAlloc); !strings.Contains(got, want) || took > 2*len(index) {
				t.Errorf("%s, %s: got %s with %d bytes for an index of %d", style, name, got, took, len(index))
			}
		}
	}
}

package redact

import (
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

func TestText(t *testing.T) {
	r := New()
	for _, v := range []string{"s3 cr\"et/+\n", "1", "A=of-an-env-file\r\nB=2", "long-one", "long-one-and-more", "first line of it\nDB_PASSWORD=from-a-file\n",
		`{"auths":{"reg":{"auth":"dXNlcjpyZWdpc3RyeS1wdw=="}}}`, "postgres://app:p%40ss-word@db/shop"} {
		r.Learn(v)
	}
	for in, want := range map[string]string{
		`is s3 cr"et/+.`: "is #.", `{"v":"s3 cr\"et/+"}`: `{"v":"#"}`, "s3+cr%22et%2F%2B": "#", "czMgY3IiZXQvKwo=": "#=",
		"1 long-one-and-more": "1 #", "12:00 first line of it": "12:00 #", "from-a-file registry-pw p@ss-word": "# # #",
		"get https://me:a/b@host:1/x?sig=2 failed": "get https://#@host:1/x?# failed", "https://t0ken@git.test/r": "https://#@git.test/r",
		"password=abc x": "password=# x", `{"api_key": "a b", "n": 1}`: `{"api_key": #, "n": 1}`, "DB_PASS='a b'": "DB_PASS=#",
		"Authorization: Bearer abcdefgh1": "Authorization: Bearer #", "up --token abc --join h": "up --token # --join h",
		"a eyJhbGciOiJSUzI1.eyJhdWQiOlsi.c2ln b": "a # b", "rk1.abcdefgh.secret2.pin3": "#",
		"a\n-----BEGIN EC PRIVATE KEY-----\nMHc\n-----END EC PRIVATE KEY-----\nb": "a\n#\nb",
		"of-an-env-file": "#", "curl -u admin:pw http://h": "curl -u admin:# http://h", "run -u 1000:1000": "",
		// These are no secrets.
		`secret "db" not found`: "", "Get http://10.42.0.3:8080/healthz: refused": "", "docker://reg.test:5000/app@sha256:12": "", "key=a monkey=b": "",
	} {
		if want == "" {
			want = in
		}
		if have := r.Text(in); have != strings.ReplaceAll(want, "#", Hidden) {
			t.Errorf("%q became %q, want %q", in, have, want)
		}
	}
}

func TestSettings(t *testing.T) {
	r := New()
	for _, c := range [][3]string{
		{"token", "join-me", "#"}, {"backup-key-file", "/etc/key", "/etc/key"}, {"secrets-keys-seal", "auto", "auto"},
		{"alerts-to", "https://hooks.test/services/T0/B1 smtp://me:mail-pw@mail.test:587", "https://hooks.test/# smtp://#@mail.test:587"},
	} {
		if have := r.Setting(c[0], c[1]); have != strings.ReplaceAll(c[2], "#", Hidden) {
			t.Errorf("%s: %q became %q", c[0], c[1], have)
		}
	}
	if have := r.Text("join-me /services/T0/B1 mail-pw"); have != "[hidden] /[hidden] [hidden]" {
		t.Errorf("in a log: %s", have)
	}
}

// Every PLANT has to go, and every KEEP to stay.
func TestObjects(t *testing.T) {
	const manifests = `
{apiVersion: v1, kind: Secret, metadata: {name: KEEP-db, annotations: {a: PLANT}}, data: {KEEP-key: UExBTlQtc2VjcmV0, user: S0VFUC1kYg==}}
{apiVersion: v1, kind: ConfigMap, data: {KEEP: PLANT}, binaryData: {b: PLANT}, metadata: {managedFields: [PLANT]}}
{apiVersion: apps/v1, kind: ControllerRevision, revision: 1, data: {spec: {image: KEEP, env: [{name: KEEP, value: PLANT}]}}}
{apiVersion: v1, kind: Pod, spec: {args: [--db-password, PLANT-a, --KEEP, --token=PLANT-b, PLANT-secret], topologyKey: KEEP, secretName: KEEP}}
{apiVersion: v1, kind: Pod, spec: {httpHeaders: [{name: X, value: PLANT}], env: [{name: API_TOKEN, value: PLANT-env}]}, status: {message: saw PLANT-env}}
{apiVersion: v1, kind: Pod, metadata: {annotations: {kubectl.kubernetes.io/last-applied-configuration: PLANT, a: KEEP, b: "a: 1\nb: PLANT"}}}
{apiVersion: v1, kind: Pod, metadata: {annotations: {copy: '{"KEEP": {"stringData": {"a": "PLANT"}}}', hook: "https://KEEP.test/PLANT"}}}
{apiVersion: x.test/v1, kind: Thing, spec: {adminPassword: PLANT-c, url: "https://KEEP.test/PLANT", env: {A: PLANT}, values: {a: {b: PLANT}}}}`
	r := New()
	var all []map[string]any
	for line := range strings.Lines(strings.TrimSpace(manifests)) {
		var object map[string]any
		if err := yaml.Unmarshal([]byte(line), &object); err != nil {
			t.Fatal(line, err)
		}
		r.Strip(object)
		all = append(all, object)
	}
	var out string
	for _, object := range all {
		text, err := yaml.Marshal(r.Object(object))
		if err != nil {
			t.Fatal(err)
		}
		out += string(text) + "---\n"
	}
	if strings.Contains(out, "PLANT") || strings.Contains(out, "UExBTl") || strings.Count(out, "KEEP") != strings.Count(manifests, "KEEP") {
		t.Error(out)
	}
}

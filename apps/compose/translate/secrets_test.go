package translate

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"
	"k8s.io/kubernetes/third_party/forked/golang/expansion"

	"github.com/rundigitalplatform/rookery/api/carried"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/runtime"
)

func TestSecretVariablesStayInSecrets(t *testing.T) {
	o := translated(t, `
include: [other/compose.yaml]
services:
  web:
    extends: {file: base.yaml, service: base}
    command: serve -a ${DB_PASSWORD} $$HOME
    environment: {OPTIONS: "-a ${DB_PASSWORD}"}
    healthcheck: {test: "ping -a ${DB_PASSWORD}"}
    pre_start: [{command: [migrate, $API_TOKEN]}]
    configs: [ini]
configs: {ini: {content: "login ${API_TOKEN}"}}`,
		"base.yaml", "services: {base: {image: a, entrypoint: [run, -t$API_TOKEN]}}",
		".env", "DB_PASSWORD='hunter$$1 hunter2'\nAPI_TOKEN='hunter$(OPTIONS)'",
		"other/compose.yaml", "services: {db: {image: a, command: [$URL]}}", "other/.env", "URL=db://a:hunter@b")
	o.wantQuiet()
	values := map[string]string{}
	for _, object := range o.Objects {
		if _, secret := object.(*v1.Secret); !secret && strings.Contains(string(unescapedJSON(object)), "hunter") {
			t.Errorf("viewers read %s", unescapedJSON(object))
		}
	}
	c := o.container("web")
	for _, e := range c.Env {
		values[e.Name] = string(objectOf[*v1.Secret](o, e.ValueFrom.SecretKeyRef.Name).Data[e.ValueFrom.SecretKeyRef.Key])
	}
	got := expansion.Expand(strings.Join(slices.Concat(c.Command, c.Args), ","), expansion.MappingFuncFor(values))
	if want := "run,-thunter$(OPTIONS),serve,-a,hunter$$1,hunter2,$HOME"; got != want {
		t.Errorf("it runs %s, want %s", got, want)
	}
}

func TestChecksAndHooksReferToTheirSecrets(t *testing.T) {
	const file = `services: {db: {image: a, healthcheck: {test: [CMD, ping, "-p${DB_PASSWORD}"]},
  post_start: [{command: [login, $DB_PASSWORD], environment: [API_TOKEN, MODE=fast]}],
  pre_stop: [{command: [flush], environment: {OPTIONS: -p$DB_PASSWORD}}]}}`
	const env = "DB_PASSWORD=hunter2\nAPI_TOKEN=hunter3"
	o := translated(t, file, ".env", env)
	o.wantQuiet()
	for _, object := range o.Objects {
		if _, secret := object.(*v1.Secret); !secret && strings.Contains(string(unescapedJSON(object)), "hunter") {
			t.Errorf("viewers read %s", unescapedJSON(object))
		}
	}
	var variables []string
	for _, e := range o.container("db").Env {
		variables = append(variables, e.Name+"="+string(objectOf[*v1.Secret](o, e.ValueFrom.SecretKeyRef.Name).Data[e.ValueFrom.SecretKeyRef.Key]))
	}
	options, got := o.options("db").Containers["db"], ""
	for _, h := range slices.Concat([]podoptions.Hook{{Command: options.Healthcheck.Test}}, options.PostStart, options.PreStop) {
		run := runtime.ExecOptions{Command: h.Command, Env: h.Env, ReferencePrefix: podoptions.SecretPrefix}.Resolved(variables)
		got += fmt.Sprint(run.Command, run.Env)
	}
	if want := "[CMD ping -phunter2] [][login hunter2] [API_TOKEN=hunter3 MODE=fast][flush] [OPTIONS=-phunter2]"; got != want {
		t.Errorf("it runs %s, want %s", got, want)
	}

	site := threePeers()
	site.Nodes = map[string]*v1.Node{site.Peers[0]: {}}
	translatedAt(t, site, file, ".env", env).wantFinding(compose.Refusal, "services.db.healthcheck", "upgrade all peers")
}

func TestLabelsReferToTheirSecrets(t *testing.T) {
	const file = `services:
  web: {image: a, labels: {key: a$API_KEY, plain: text}, annotations: {a b: $API_KEY}, deploy: {labels: {key: b$API_KEY}}}
  idle: {image: a, profiles: [debug], labels: {key: c$API_KEY}}`
	var references []string
	for _, secret := range []string{"hunter2", "hunter3"} {
		o := translated(t, file, ".env", "API_KEY="+secret)
		o.wantQuiet()
		for _, object := range o.Objects {
			if _, is := object.(*v1.Secret); !is && strings.Contains(string(unescapedJSON(object)), "hunter") {
				t.Errorf("viewers read %s", unescapedJSON(object))
			}
		}
		labels, data := objectOf[*appsv1.Deployment](o, "web").Spec.Template.Annotations, objectOf[*v1.Secret](o, carried.LabelsSecret).Data
		if key, _ := compose.LabelKey(labels["key"]); string(data[key]) != "a"+secret || len(data) != 4 || labels["plain"] != "text" {
			t.Errorf("the labels are %v, and the Secret has %q", labels, data)
		}
		references = append(references, labels["key"])
	}
	if references[0] == references[1] {
		t.Error("a new value does not recreate the container")
	}
}

func TestSecretVariablesThatViewersReadAreNamed(t *testing.T) {
	for key, value := range map[string]string{
		"labels": "{rookery.io/a: $DB_PASSWORD}", "working_dir": "/$DB_PASSWORD",
	} {
		o := translated(t, serviceWith(key+": "+value), ".env", `DB_PASSWORD='hunter\2 b'`)
		o.wantFinding(compose.Warning, "services.web."+key, "DB_PASSWORD")
		if strings.Contains(fmt.Sprint(o.Findings), "hunter") {
			t.Errorf("a finding has the value: %v", o.Findings)
		}
	}
	o := translated(t, `services: {web: {image: "postgres:$AUTHENTIK_TAG", command: [postgres], working_dir: $PWD,
  labels: {a: $KEYCLOAK_HOST $KEY_FILE $USE_TOKEN}, environment: {A: $DB_PASSWORD}}}`,
		".env", "DB_PASSWORD=postgres\nAUTHENTIK_TAG=2025\nKEYCLOAK_HOST=login\nKEY_FILE=/key\nUSE_TOKEN=true")
	if o.wantQuiet(); o.container("web").Args[0] != "postgres" {
		t.Errorf("a word that only equals a password has become %s", o.container("web").Args)
	}
}

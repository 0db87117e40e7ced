package render

import (
	"fmt"
	"os"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/apps/compose/translate"
)

func service(keys string) string { return "services:\n  a: {image: a, " + keys + "}\n" }

func TestCompose(t *testing.T) {
	const c = "compose.yaml"
	checkAll(t, []example{
		{name: "names", items: "project/named project/site project/wiki",
			files: files{c: service(""), "Wiki/docker-compose.yml": service(""), "x/" + c: "name: named\n" + service("")}},
		{name: "a file of another name", options: Options{Path: "x/prod.yml"}, items: "project/x", used: "x/prod.yml",
			files: files{"x/prod.yml": service(""), "x/" + c: "broken"}},
		{name: "one of another name is told of", items: "project/site", warning: "prod.yml is left out: name it compose.yaml",
			files: files{c: service(""), "prod.yml": service("")}},
		{name: "variables", options: variables("A", "site", "a.b", "$B}"), items: "project/site",
			has: []string{`"W":"site","X":"file-site","Y":"$B} d","Z":"${site.A}"`}, files: files{
				".env": "A=file\nB=file-${A}\n",
				c:      service("environment: {W: $A, X: '${B}', Y: '${U:-${site.a.b}} ${site.U:-d}', Z: '$${site.A}'}"),
			}},
		{name: "what a project reads is used, and is no manifest", items: "Ingress/a project/app",
			has:     []string{`"source":"ROOT/app/conf"`, `"user":"base"`, `"hostname":"override"`, `"image":"b:2"`},
			used:    "app/a.env app/compose.override.yaml app/compose.yaml app/conf app/db/.env app/db/compose.yaml app/ingress.yaml app/p.json base.yml",
			options: Options{Path: "app"}, files: files{
				"app/" + c: "include: [db/compose.yaml]\n" + service("env_file: a.env, security_opt: ['seccomp=p.json'], "+
					"extends: {file: ../base.yml, service: a}, volumes: ['${PWD}/conf:/c:ro', './data:/d', '/srv:/s']"),
				"app/compose.override.yaml": service("hostname: override"), "app/a.env": "", "app/p.json": "{}",
				"app/conf/x.yaml": configMap("x"), "app/db/" + c: "services: {b: {image: 'b:$V'}}", "app/db/.env": "V=2",
				"base.yml": service("user: base"), "app/notes.txt": "",
				"app/ingress.yaml": "apiVersion: a/v1\nkind: Ingress\nmetadata: {name: a}",
			}},
		{name: "a project that another mounts or extends stays", items: "project/a project/backup", files: files{
			"a/" + c:      service(""),
			"backup/" + c: service("volumes: ['..:/all'], extends: {file: ../a/compose.yaml, service: a}"),
		}},
		{name: "COMPOSE_FILE and profiles", options: variables("COMPOSE_PROFILES", "p"), items: "project/site",
			has: []string{`"b":{`},
			files: files{c: service(""), ".env": "COMPOSE_FILE=compose.yaml:b.yml",
				"b.yml": "services: {b: {image: b, profiles: [p]}}"}},
		{name: "a build with an image", files: files{c: service("build: ., pull_policy: build")}, items: "project/site",
			lacks: []string{"build"}},
		{name: "for any site", options: Options{AnySite: true}, items: "project/site",
			used: ".env compose.yaml conf/one sites/a.env",
			files: files{
				".env": encrypted(t, "app.env"), "sites/a.env": "", "conf/one/x": "", "README.md": "",
				c: service("ports: ['${site.PORT}:80'], cpus: $CPUS, user: '${PASSWORD:?}', env_file: 'sites/${NAME}.env', " +
					"volumes: ['${DATA}/a:/a', './conf/$NAME:/c']"),
			}},
		{name: "a dollar sign in an encrypted env file", options: withKey(t), lacks: []string{"ecretTail"},
			files: files{c: service("env_file: a.env"), "a.env": encrypted(t, "dollar.env")}, fails: "a.env: DBPASS has a $"},
		{name: "a dollar sign in an encrypted .env", options: withKey(t), lacks: []string{"ecretTail"},
			files: files{c: service(""), ".env": encrypted(t, "dollar.env")}, fails: ".env: DBPASS has a $"},
		{name: "a dollar sign in a raw env file", options: withKey(t), items: "project/site", has: []string{"Tr0ub$ecretTail9"},
			files: files{c: service("env_file: [{path: a.env, format: raw}]"), "a.env": encrypted(t, "dollar.env")}},
		{name: "a variable of a .env that is not in Git", files: files{c: service("volumes: ['$DATA:/data']")},
			fails: `The "DATA" variable is not set`},
		{name: "variables stand in for .env, in its place among the env files", items: "project/site",
			options: Options{Variables: map[string]string{"A": "p$w'd #", "B": "1", "C": "1", "COMPOSE_PROFILES": "x"}},
			files:   files{c: service("env_file: [.env, b.env], environment: {C: own}"), "b.env": "B=later"},
			has:     []string{`"environment":{"A":"p$w'd #","B":"later","C":"own"}`}, warning: "has B from the files"},
		{name: "a required variable", files: files{c: service("user: '${A:?}'")}, fails: "Give the Source the variable A"},
		{name: "neither .env nor variables", files: files{c: service("env_file: .env")}, fails: "to the Source as variables"},
		{name: "another missing env file", files: files{c: service("env_file: a.env")}, fails: "a.env is not among the files"},
		{name: "an optional env file", files: files{c: service("env_file: [{path: .env, required: false}]")}, items: "project/site"},
		{name: "a secret variable in an error", files: files{c: service("ports: [$A]")}, fails: "***", lacks: []string{"hunter"},
			options: Options{Variables: map[string]string{"A": "hunter"}, SecretVariables: []string{"A"}}},
		{name: "deep YAML", files: files{"a.yaml": "kind: " + strings.Repeat("[", 2000) + strings.Repeat("]", 2000)},
			fails: "1000 levels"},
		{name: "a build alone", files: files{c: "services: {a: {build: .}}"},
			fails: "compose.yaml: services.a: a source builds no images"},
		{name: "an unknown variable", files: files{c: service("user: '${site.U}'")}, fails: "the site has no variable U"},
		{name: "a mount outside", files: files{c: service("volumes: ['../x:/x']")}, fails: "../x is outside"},
		{name: "the home directory", files: files{c: service("volumes: ['~/x:/x']")}, fails: "write ~/x as an absolute path"},
		{name: "an include outside", files: files{c: "include: [../x.yaml]"}, fails: "../x.yaml is outside"},
		{name: "an include by a site's variable", options: Options{AnySite: true}, files: files{c: "include: [$A.yml]"},
			fails: "depends on a variable"},
		{name: "an include's encrypted env file", options: withKey(t), fails: "the env file of an include cannot be",
			files: files{c: "include: [x/a.yml]", "x/a.yml": service(""), "x/.env": encrypted(t, "app.env")}},
		{name: "a label file outside", files: files{c: service("label_file: /x")}, fails: "/x is outside"},
		{name: "a relative device", files: files{c: service("") + "volumes: {v: {driver_opts: {device: ./x}}}"},
			fails: "write the device ./x"},
		{name: "a secret outside", files: files{c: service("") + "secrets: {s: {file: /x}}"}, fails: "is outside"},
		{name: "an env file outside", files: files{"x/" + c: service("env_file: ../../"), "x/a": ""}, fails: "is outside"},
		{name: "an encrypted file in a mounted directory", items: "project/site", warning: "conf/key stays encrypted",
			files: files{c: service("volumes: ['./conf:/c']"), "conf/key": encrypted(t, "key.bin")}},
	})
}

func TestEncryptedFilesOfAProjectBecomeSecrets(t *testing.T) {
	key := encrypted(t, "key.bin")
	c := example{options: withKey(t), items: "project/site", has: []string{`"PASSWORD":"battery-staple"`}, files: files{
		"compose.yaml": service("env_file: a.env, secrets: [s], configs: [c], volumes: ['./mounted:/m:ro']") +
			"secrets: {s: {file: secret}}\nconfigs: {c: {file: config}}",
		"a.env": encrypted(t, "app.env"), "secret": key, "config": key, "mounted": key,
	}}.check(t)
	decrypted := 0
	plan := translate.Translate(c.Projects[0], compose.Site{Files: os.DirFS("/")})
	for _, o := range plan.Objects {
		if secret, is := o.(*v1.Secret); is && string(secret.Data["content"]) == "key\x00\xff\r\nmaterial" {
			decrypted++
		} else if _, is := o.(*v1.ConfigMap); is {
			t.Errorf("a ConfigMap: %v", o)
		}
	}
	if decrypted != 3 {
		t.Errorf("%d Secrets have the content, want 3; the findings are %v", decrypted, plan.Findings)
	}
}

func TestValuesOfAnEncryptedDotEnvAreOnlyInSecrets(t *testing.T) {
	c := example{options: withKey(t), items: "project/site", files: files{
		"compose.yaml": service("environment: {DB: 'x $PASSWORD'}, configs: [c]") + "configs: {c: {content: 'y $PASSWORD'}}",
		".env":         encrypted(t, "app.env"),
	}}.check(t)
	secrets := 0
	for _, o := range translate.Translate(c.Projects[0], compose.Site{}).Objects {
		if secret, is := o.(*v1.Secret); is && strings.Contains(fmt.Sprintf("%s", secret.Data), "battery-staple") {
			secrets++
		} else {
			checkLacks(t, fmt.Sprint(o), []string{"battery-staple"})
		}
	}
	if secrets != 2 {
		t.Errorf("%d Secrets have the value, want 2", secrets)
	}
}

func TestSecretVariablesOfASourceStayOutOfCommands(t *testing.T) {
	c := example{items: "project/site", files: files{"compose.yaml": service("command: ['${site.A}', $B]")}, options: Options{
		Variables: map[string]string{"A": "hunter1", "B": "hunter2"}, SecretVariables: []string{"A", "B"},
	}}.check(t)
	for _, o := range translate.Translate(c.Projects[0], compose.Site{}).Objects {
		if _, is := o.(*v1.Secret); !is {
			checkLacks(t, fmt.Sprint(o), []string{"hunter"})
		}
	}
}

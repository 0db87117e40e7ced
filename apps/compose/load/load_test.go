package load

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/types"
	"golang.org/x/text/encoding/unicode"

	"github.com/rundigitalplatform/rookery/api/compose"
)

type files = map[string]string

// enter writes the files into a directory My_App, and makes that the current one.
func enter(t *testing.T, all files) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "My_App")
	for name, text := range all {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	t.Chdir(dir)
	return dir
}

func must(t *testing.T, o Options) (*types.Project, []string) {
	t.Helper()
	project, warnings, err := Project(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	return project, warnings
}

func printed(t *testing.T, project *types.Project, dir string) string {
	t.Helper()
	text, err := project.MarshalYAML()
	if err != nil {
		t.Fatal(err)
	}
	return strings.ReplaceAll(string(text), dir, "")
}

func TestFlagsVariablesAndDefaultFiles(t *testing.T) {
	const web = "services: {web: {image: 'web:${TAG:-0}'}}\n"
	const profiled = "services: {web: {image: w}, a: {image: a, profiles: [x]}, b: {image: b, profiles: [y]}}"
	for name, c := range map[string]struct {
		files files
		in    string
		o     Options
		want  string // the project's name and its images
	}{
		"the directory's name": {files: files{"docker-compose.yml": web}, want: "my_app web:0"},
		"name":                 {files: files{"compose.yaml": web + "name: ${N:-shop}"}, want: "shop web:0"},
		"the variable before name": {
			files: files{"compose.yaml": web + "name: shop", ".env": "COMPOSE_PROJECT_NAME=env"}, want: "env web:0"},
		"-p before the variable": {
			files: files{"compose.yaml": web, ".env": "COMPOSE_PROJECT_NAME=env"}, o: Options{Name: "p"}, want: "p web:0"},
		"the name as a variable": {
			files: files{"compose.yaml": web, "compose.override.yaml": "services: {web: {image: $COMPOSE_PROJECT_NAME}}"},
			want:  "my_app my_app"},
		"a parent's file and .env": {
			files: files{"compose.yaml": web, ".env": "TAG=1", "a/b/x": ""}, in: "a/b", want: "my_app web:1"},
		"the process before .env": {
			files: files{"compose.yaml": web, ".env": "TAG=1"}, o: Options{Environment: []string{"TAG=2"}}, want: "my_app web:2"},
		"--env-file in place of .env": {files: files{"compose.yaml": web, ".env": "TAG=1", "a": "A=3\nTAG=2", "b": "TAG=$A"},
			o: Options{EnvFiles: []string{"a", "b"}}, want: "my_app web:3"},
		"COMPOSE_ENV_FILES": {files: files{"compose.yaml": web, "a": "TAG=2", "b": "TAG=4"},
			o: Options{Environment: []string{"COMPOSE_ENV_FILES=a,b"}}, want: "my_app web:4"},
		"-f leaves out the override file": {
			files: files{"compose.yaml": web, "compose.override.yaml": "services: {web: {image: o}}"},
			o:     Options{Files: []string{"compose.yaml"}}, want: "my_app web:0"},
		"COMPOSE_FILE in .env": {
			files: files{"a.yml": web, "b.yml": "services: {db: {image: db}}", ".env": "COMPOSE_FILE=a.yml:b.yml"},
			want:  "my_app db web:0"},
		"standard input and !reset": {files: files{"a.yml": "services: {web: {image: w}, db: {image: db}}"},
			o: Options{Files: []string{"a.yml", "-"}, Stdin: strings.NewReader("services: {db: !reset null}")}, want: "my_app w"},
		"--project-directory": {files: files{"a.yml": web, "d/.env": "TAG=5"},
			o: Options{Files: []string{"a.yml"}, Directory: "d"}, want: "d web:5"},
		"no profile":       {files: files{"compose.yaml": profiled}, want: "my_app w"},
		"COMPOSE_PROFILES": {files: files{"compose.yaml": profiled, ".env": "COMPOSE_PROFILES=x, y"}, want: "my_app a b w"},
		"--profile before the variable": {
			files: files{"compose.yaml": profiled, ".env": "COMPOSE_PROFILES=x"},
			o:     Options{Profiles: []string{"y"}}, want: "my_app b w"},
		"a named service":  {files: files{"compose.yaml": profiled}, o: Options{Services: []string{"a"}}, want: "my_app a w"},
		"no interpolation": {files: files{"compose.yaml": web}, o: Options{NoInterpolation: true}, want: "my_app web:${TAG:-0}"},
		"no env files": {files: files{"compose.yaml": "services: {web: {image: w, env_file: gone}}"},
			o: Options{NoEnvFiles: true}, want: "my_app w"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(filepath.Join(enter(t, c.files), c.in))
			project, warnings := must(t, c.o)
			got := project.Name
			for _, name := range project.ServiceNames() {
				got += " " + project.Services[name].Image
			}
			if got != c.want || len(warnings) > 0 {
				t.Errorf("got %q and the warnings %q, want %q", got, warnings, c.want)
			}
		})
	}
}

func TestFilesAsPeopleSaveThem(t *testing.T) {
	plain := files{
		"compose.yaml": "include: [db/more.yaml]\nservices:\n  web:\n    image: web:${TAG}\n" +
			"    env_file: [web.env, {path: raw.env, format: raw}]\n" +
			"    command: |\n      echo grüß\n      $QUOTED\n",
		"db/more.yaml": "services:\n  db:\n    image: db\n",
		".env":         "TAG=1\nQUOTED='a\nb'\n",
		"web.env":      "A=ü\nB=\"$A\nx\"\nTAG",
		"raw.env":      "# as it is\nR=\"$A\" # too\nTAG\nUNSET\n",
	}
	dir := enter(t, plain)
	project, _ := must(t, Options{})
	environment := project.Services["web"].Environment.ToMapping()
	if want := (types.Mapping{"A": "ü", "B": "ü\nx", "TAG": "1", "R": `"$A" # too`}); !maps.Equal(environment, want) {
		t.Errorf("the environment is %q, want %q", environment, want)
	}
	want := printed(t, project, dir)
	utf16 := func(order unicode.Endianness) func(string) string {
		return func(s string) string {
			s, _ = unicode.UTF16(order, unicode.UseBOM).NewEncoder().String(strings.ReplaceAll(s, "\n", "\r\n"))
			return s
		}
	}
	for name, save := range map[string]func(string) string{
		"CRLF":     func(s string) string { return strings.ReplaceAll(s, "\n", "\r\n") },
		"CR":       func(s string) string { return strings.ReplaceAll(s, "\n", "\r") },
		"BOM":      func(s string) string { return "\uFEFF" + s },
		"UTF-16LE": utf16(unicode.LittleEndian),
		"UTF-16BE": utf16(unicode.BigEndian),
		"Latin-1":  strings.NewReplacer("ü", "\xfc", "ß", "\xdf").Replace,
	} {
		t.Run(name, func(t *testing.T) {
			saved := files{}
			for name, text := range plain {
				saved[name] = save(text)
			}
			dir := enter(t, saved)
			project, warnings := must(t, Options{})
			if got := printed(t, project, dir); got != want {
				t.Errorf("got\n%s\nwant\n%s", got, want)
			}
			if guessed := name == "Latin-1"; guessed != (len(warnings) > 0) {
				t.Errorf("the warnings are %q", warnings)
			}
		})
	}
}

func TestNumbersForStrings(t *testing.T) {
	var results []string
	for _, text := range []string{`
services:
  "1": {image: ü, user: "1000", hostname: "007", command: [sleep, "1.10", "true"], environment: {"2": "3", N: "4"},
    cpus: "0.5"}
  b: {image: b, user: "1000", stop_signal: "9", ports: ["80"], profiles: ["2"]}
`, `
version: 3.8
x-user: &user
  user: &id 1000
services:
  1: {image: ü, <<: *user, hostname: 007, command: [sleep, 1.10, true], environment: {2: 3, N: 4}, cpus: 0.5}
  b: {image: b, user: *id, stop_signal: 9, ports: [80], profiles: [2]}
`} {
		dir := enter(t, files{"compose.yaml": text})
		project, warnings := must(t, Options{Profiles: []string{"2"}})
		project.Extensions = nil
		results = append(results, printed(t, project, dir)+strings.Join(warnings, "\n"))
	}
	if results[0] != results[1] {
		t.Errorf("with numbers:\n%s\nwith strings:\n%s", results[1], results[0])
	}
}

func TestRelativeSourcesAreMarked(t *testing.T) {
	t.Setenv("HOME", "/home/u")
	dir := enter(t, files{
		"compose.yaml": `
include: [sub/more.yaml]
services:
  web:
    extends: {file: base/base.yaml, service: base}
    volumes: ["./data/:/a", "${UP}:/b", ".:/c", "/srv:/d", "~/x:/e", "${PWD}/data:/f", "named:/g"]
volumes: {named: {}}`,
		".env":           "UP=../up",
		"base/base.yaml": "services: {base: {image: w, volumes: [./conf:/h, /etc/x:/i]}}",
		"sub/more.yaml":  "services: {db: {image: d, volumes: [./db:/j, ~/y:/k]}}",
	})
	want := map[string][2]string{
		"/a": {dir + "/data", "data"}, "/b": {filepath.Dir(dir) + "/up", "../up"}, "/c": {dir, "."}, "/d": {"/srv"},
		"/e": {"/home/u/x"}, "/f": {dir + "/data"}, "/g": {"named"}, "/h": {dir + "/base/conf", "base/conf"},
		"/i": {"/etc/x"}, "/j": {dir + "/sub/db", "sub/db"}, "/k": {"/home/u/y"},
	}
	project, _ := must(t, Options{})
	again, _ := must(t, Options{Files: []string{"-"}, Stdin: strings.NewReader(printed(t, project, "\x00"))})
	for _, project := range []*types.Project{project, again} {
		got := map[string][2]string{}
		for _, mount := range slices.Concat(project.Services["web"].Volumes, project.Services["db"].Volumes) {
			relative, _ := mount.Extensions[compose.RelativeSource].(string)
			got[mount.Target] = [2]string{mount.Source, relative}
		}
		if !maps.Equal(got, want) {
			t.Errorf("got  %q\nwant %q", got, want)
		}
	}
}

func TestWarningsAreReturnedOnce(t *testing.T) {
	enter(t, files{"compose.yaml": "version: '3'\nservices: {a: {image: a$GONE}, b: {image: b$GONE}}"})
	if _, warnings := must(t, Options{}); len(warnings) != 1 || !strings.Contains(warnings[0], `"GONE" variable is not set`) {
		t.Errorf("the warnings are %q", warnings)
	}
}

func TestErrorsSayWhere(t *testing.T) {
	const web = "services: {web: {image: w}}\n"
	for _, c := range []struct {
		text string
		o    Options
		want []string
	}{
		{text: "services:\n  web:\n    image: w\n   ports: []\n", want: []string{"compose.yaml", "line"}},
		{text: "services:\n  web:\n    prots: []\n    enviroment: {A: b}\n    x-a: 1\n    build: {contxt: .}\nweb: {}", want: []string{
			"compose.yaml is not a valid Compose file:\n" + `  line 3: services.web.prots: there is no such key; did you mean "ports"?
  line 4: services.web.enviroment: there is no such key; did you mean "environment"?
  line 6: services.web.build.contxt: there is no such key; did you mean "context"?
  line 7: web: there is no such key`}},
		{text: "include: [bad.yaml]", want: []string{"bad.yaml is not", `did you mean "image"?`}},
		{text: "services: {web: {extends: {file: bad.yaml, service: a}}}", want: []string{"services.web.imag: there is no such key"}},
		{text: "services: {web: {image: '${X:?set it}'}}", want: []string{"services.web.image", "set it"}},
		{text: "services: {web: {image: w, env_file: gone.env}}", want: []string{"gone.env"}},
		{text: "services: {web: {image: w, env_file: bad.env}}", want: []string{"bad.env", "line 2"}},
		{text: "services: {web: {image: w, env_file: [{path: bad.env, format: raw}]}}", want: []string{"bad.env", "line 2"}},
		{text: "services: {web: {extends: {file: [x], service: y}}}", want: []string{"extends.web.file", "must be a string"}},
		{text: "services: {a: {image: w, container_name: xy}, b: {image: w, container_name: xy}}", want: []string{`"xy"`}},
		{text: "services: &a {web: *a}", want: []string{"compose.yaml"}},
		{text: web + "include: [oci://registry.invalid/app]", want: []string{"oci://registry.invalid/app", "download it"}},
		{text: "services: {web: {extends: {file: 'git@git.invalid:a.git', service: y}}}", want: []string{"download it"}},
		{text: "services:\n\tweb: {image: w}", want: []string{"compose.yaml", "line 2 has a tab"}},
		{text: "services:\n  web:\n    image:\u00a0w\n    tty: true", want: []string{"line 3 has a tab or a no-break space"}},
		{text: "", want: []string{"empty"}},
		{text: web, o: Options{Files: []string{"https://git.invalid/a.git"}}, want: []string{"download it"}},
		{text: web, o: Options{Files: []string{"gone.yaml"}}, want: []string{"gone.yaml"}},
		{text: web, o: Options{EnvFiles: []string{"gone.env"}}, want: []string{"gone.env"}},
		{text: web, o: Options{Services: []string{"wbe"}}, want: []string{"no such service: wbe"}},
		{text: web, o: Options{Name: "A b"}, want: []string{"invalid project name"}},
		{text: web, o: Options{Files: []string{"compose.yaml"}, Directory: "/"}, want: []string{"-p"}},
	} {
		enter(t, files{"compose.yaml": c.text, "bad.env": "A=1\nB C=2\n", "bad.yaml": "services: {a: {imag: a}}"})
		_, _, err := Project(t.Context(), c.o)
		for _, want := range c.want {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%q with %+v gives the error %v, which lacks %q", c.text, c.o, err, want)
			}
		}
	}
	enter(t, files{"other.yaml": web})
	if _, _, err := Project(t.Context(), Options{}); !errors.Is(err, ErrNoFile) {
		t.Errorf("without a file the error is %v", err)
	}
}

func TestEmptyDriverOptionsAreNone(t *testing.T) {
	enter(t, files{"compose.yaml": `services: {a: {image: a, volumes: ["v:/v"]}}
volumes: {v: {driver_opts: {type: "${TYPE:-}", o: "", device: "${DEVICE:-}"}}}`})
	if project, _ := must(t, Options{}); len(project.Volumes["v"].DriverOpts) > 0 {
		t.Error(project.Volumes["v"].DriverOpts)
	}
}

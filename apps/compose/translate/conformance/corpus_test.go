package conformance

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/compose-spec/compose-go/v2/cli"
	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/compose-spec/compose-go/v2/types"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/apps/compose/binds"
	"github.com/rundigitalplatform/rookery/apps/compose/load"
	"github.com/rundigitalplatform/rookery/apps/compose/translate"
)

// TestCorpus measures how many of the projects below $ROOKERY_COMPOSE_CORPUS are taken, and how many would survive their
// machine. docs/design/budgets.md has the method. With -v it prints all findings, the figures and the reasons. It fails
// only for a plan that is neither refused nor valid.
func TestCorpus(t *testing.T) {
	root := os.Getenv("ROOKERY_COMPOSE_CORPUS")
	if root == "" {
		t.Skip("ROOKERY_COMPOSE_CORPUS names no directory of Compose files")
	}
	t.Setenv("HOME", "/home/user") // for ~
	docker, err := exec.LookPath("docker-compose")
	if err != nil {
		t.Logf("invalid files count as refused: %v", err)
	}
	root, err = filepath.Abs(root)
	c := census{docker: docker, disk: corpusDisk{root: root}, reasons: map[string][]string{}}
	err = cmp.Or(err, filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() && slices.Contains(cli.DefaultFileNames, entry.Name()) {
			t.Run(strings.TrimPrefix(filepath.Dir(path), root+"/"), func(t *testing.T) { c.try(t, path) })
		}
		return err
	}))
	if err != nil || c.valid == 0 {
		t.Fatalf("no Compose files below %s: %v", root, err)
	}
	t.Logf("taken: %s; would survive, without a device: %s", share(c.taken, c.valid), share(c.surviving, c.deviceless))
	for _, reason := range slices.SortedFunc(maps.Keys(c.reasons), func(a, b string) int {
		return cmp.Or(len(c.reasons[b])-len(c.reasons[a]), cmp.Compare(a, b))
	}) {
		t.Logf("%4d  %s  %v", len(c.reasons[reason]), reason, c.reasons[reason])
	}
}

func share(n, of int) string {
	return fmt.Sprintf("%d of %d (%.1f %%)", n, of, 100*float64(n)/float64(of))
}

// census counts projects. One that is refused does not survive.
type census struct {
	docker                              string // Docker Compose's program; "": there is none
	disk                                corpusDisk
	valid, taken, deviceless, surviving int
	reasons                             map[string][]string // the projects that have each
}

// particulars are the names, paths and numbers in a message.
var particulars = regexp.MustCompile(`"[^"]*"|\S*(/|\d|\w\.\w)\S*`)

func (c *census) blame(t *testing.T, reason string) {
	reason = fmt.Sprintf("%.70s", particulars.ReplaceAllString(reason, "…"))
	c.reasons[reason] = slices.Compact(append(c.reasons[reason], strings.TrimPrefix(t.Name(), "TestCorpus/")))
}

func (c *census) try(t *testing.T, path string) {
	options := asPublished(t, path)
	if c.docker != "" && !c.dockerTakes(t, options) {
		c.blame(t, "not counted: Docker Compose refuses it")
		return
	}
	c.valid++
	project, _, err := load.Project(t.Context(), options)
	if err != nil {
		t.Log(err)
		c.deviceless++
		c.blame(t, "refused: it is not loaded")
		return
	}
	site, hardware := c.disk.site(t, project)
	plan := checkedPlanAt(t, project, site)
	for _, finding := range plan.Findings {
		t.Logf("%s: %s", []string{"note", "warning", "refusal"}[finding.Severity], finding)
	}
	for _, refusal := range refusals(plan) {
		c.blame(t, "refused: "+refusal.Message)
	}
	if len(refusals(plan)) == 0 {
		c.taken++
	}
	if hardware {
		return
	}
	if c.deviceless++; len(refusals(plan))+len(plan.Ties) == 0 {
		c.surviving++
	}
	for _, tie := range plan.Ties {
		t.Log("tie:", tie)
		_, why, _ := strings.Cut(tie, " (")
		c.blame(t, "pinned: "+strings.TrimSuffix(why, ")"))
	}
}

// dockerTakes has the files checked. That needs no engine.
func (c *census) dockerTakes(t *testing.T, options load.Options) bool {
	args := []string{"--profile=*"}
	for _, file := range options.Files {
		args = append(args, "-f", file)
	}
	check := exec.CommandContext(t.Context(), c.docker, append(args, "config", "--quiet", "--no-env-resolution")...)
	check.Env = options.Environment
	out, err := check.CombinedOutput()
	if err != nil {
		t.Logf("Docker Compose: %v: %s", err, out)
	}
	return err == nil || regexp.MustCompile(`env file .* not found`).Match(out)
}

// corpusDisk is a machine with one roomy disk. Of the real one it reads only what is below root.
type corpusDisk struct {
	root    string
	project *types.Project
}

// site is what `up --folders=live` finds as root on the peer a. hardware: the project names a device that only a has.
func (d corpusDisk) site(t *testing.T, project *types.Project) (site compose.Site, hardware bool) {
	d.project, site = project, siteFor(project)
	site.Files, hardware = d, len(site.Devices) > 0
	for path, peers := range site.Paths {
		if slices.Contains([]string{"/dev/net/tun", "/dev/fuse", "/dev/kmsg"}, path) {
			peers["b"], peers["c"] = peers["a"], peers["a"]
		} else if folder.Contains("/dev", path) {
			hardware = true
		}
	}
	own := published.Machine{Ingress: []published.Port{published.One("TCP", 80), published.One("TCP", 443)}}
	for _, port := range translate.Needs(project).Ports {
		own.Addresses = append(own.Addresses, port.Addr)
	}
	site.Ports = map[string]published.Machine{"a": own}
	sources, err := binds.Decision{
		Namespace: translate.Namespace(project.Name), Directory: project.WorkingDir, Site: site, Disk: d, Agreed: true,
	}.Decide(binds.Sources(project, translate.OfMachine))
	if err != nil {
		t.Fatal(err)
	}
	site.Folders = compose.Folders{Mode: compose.LiveFolders, Peer: site.Local, Here: true, Sources: sources}
	return site, hardware
}

// Open also has the files of secrets and configs, which the user is meant to write.
func (d corpusDisk) Open(name string) (fs.File, error) {
	if folder.Contains(d.root, "/"+name) {
		if file, err := os.Open("/" + name); !errors.Is(err, fs.ErrNotExist) {
			return file, err
		}
	}
	written := fstest.MapFS{}
	for _, secret := range d.project.Secrets {
		written[strings.TrimPrefix(secret.File, "/")] = &fstest.MapFile{}
	}
	for _, config := range d.project.Configs {
		written[strings.TrimPrefix(config.File, "/")] = &fstest.MapFile{}
	}
	return written.Open(name)
}

func (d corpusDisk) Look(path string) (binds.Facts, error) {
	info, missing := fs.Stat(d, path[1:]) // then the user has a directory there
	facts := binds.Facts{Path: path, File: missing == nil && !info.IsDir()}
	if facts.Stays = binds.Reserved(path, d.project.WorkingDir, "/var/lib/rookery"); strings.HasSuffix(path, ".sock") {
		facts.Stays = "it is a socket"
	}
	return facts, nil
}

func (corpusDisk) Unfit(string, bool) (string, error) { return "", nil }

func (corpusDisk) HardLinks(_, _ []string) (binds.HardLinks, error) { return binds.HardLinks{}, nil }

var withoutDefault = regexp.MustCompile(`\$\{(\w+)(\}|:?\?)|\$(\w+)`)

// asPublished loads a file whose env files its user is meant to write, with its override. Each variable that has
// neither a default nor a value in .env gets one that suits its name.
func asPublished(t *testing.T, path string) load.Options {
	dir := filepath.Dir(path)
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	values := types.Mapping{}
	given, _ := dotenv.Read(filepath.Join(dir, ".env")) // loading tells what is wrong with it
	for _, match := range withoutDefault.FindAllStringSubmatch(string(text), -1) {
		if name := match[1] + match[3]; given[name] == "" {
			values[name] = valueFor(name)
		}
	}
	values["HOME"], values["PWD"] = os.Getenv("HOME"), dir
	options := load.Options{Files: []string{path}, Profiles: []string{"*"}, NoEnvFiles: true, Environment: values.Values()}
	for _, name := range cli.DefaultOverrideFileNames {
		if _, err := os.Stat(filepath.Join(dir, name)); err == nil {
			options.Files = append(options.Files, filepath.Join(dir, name))
		}
	}
	return options
}

func valueFor(variable string) string {
	for _, guess := range [][2]string{
		{`PORT`, fmt.Sprint(10000 + crc32.ChecksumIEEE([]byte(variable))%10000)}, {`(^|_)P?[UG]ID`, "1000"},
		{`DIR|PATH|LOCATION|FOLDER|ROOT|VOLUME|HOME|PWD|DATA|MOUNT`, "/srv/" + variable},
		{`(^|_)IP($|_)|BINDING`, "127.0.0.1"}, {`DOMAIN|HOST`, "app.example.com"}, {`RESTART`, "always"},
		{`DEVICE`, "/dev/ttyUSB0"},
	} {
		if regexp.MustCompile("(?i)" + guess[0]).MatchString(variable) {
			return guess[1]
		}
	}
	return "value"
}

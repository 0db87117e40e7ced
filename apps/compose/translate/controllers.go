package translate

import (
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/api/carried"
	"github.com/rundigitalplatform/rookery/api/compose"
)

// dockerControllers are the programs that need more of Docker's API than docker.sock serves, by the last part of their
// image's name, with what does their job here.
func dockerControllers() map[string]string {
	const (
		console = "`rookery console` shows, deploys, edits and restarts the projects of all peers"
		updates = "the label rookery.io/image-updates: always in a service's deploy.labels updates it when its tag moves"
		news    = "`rookery status` and `rookery image list` name the tags that have moved"
		cron    = "a CronJob runs a command on a schedule: see `rookery create cronjob --help`"
		backups = "`rookery backup schedule` saves all volumes, without stopping a service"
		cleanup = "each peer deletes its unused images by itself"
	)
	all := map[string]string{}
	for instead, images := range map[string]string{
		console: "portainer portainer-ce portainer-ee portainer/agent dockge yacht arcane dockhand komodo-periphery",
		updates: "watchtower ouroboros shepherd",
		news:    "diun wud whats-up-docker",
		cron:    "swarm-cronjob",
		backups: "nautical-backup",
		cleanup: "docker-gc docker-gc-cron",
	} {
		for image := range strings.FieldsSeq(images) {
			all[image] = instead
		}
	}
	return all
}

// grantedControllers are the programs that work with grants of docker.sock, with the ClusterRoles of those.
func grantedControllers() map[string][]string {
	restart, exec := []string{carried.SocketRestartRole}, []string{carried.SocketExecRole}
	both := []string{carried.SocketExecRole, carried.SocketStartStopRole}
	return map[string][]string{
		"autoheal": restart, "docker-autoheal": restart, "deunhealth": restart,
		"deck-chores": exec, "ofelia": both, "chadburn": both, "docker-volume-backup": both,
	}
}

// repository is the name of an image without its tag and digest.
func repository(image string) string {
	image, _, _ = strings.Cut(image, "@")
	dir, name := path.Split(image)
	name, _, _ = strings.Cut(name, ":")
	return dir + name
}

// warnOfControllers tells of the services that are there to control this machine's Docker. One that is given only the
// Docker of another machine, or none, works as it did.
func (t *translation) warnOfControllers() {
	for _, s := range t.services() {
		if !s.pod.hasSocket() && !namesSocketProxy(s) {
			continue
		}
		for name, roles := range grantedControllers() {
			if strings.HasSuffix("/"+repository(s.Image), "/"+name) {
				t.warnOfGrants(s, name, roles)
			}
		}
		for name, instead := range dockerControllers() {
			if strings.HasSuffix("/"+repository(s.Image), "/"+name) {
				t.plan.Ineffective = append(t.plan.Ineffective, s.Name)
				t.warn(s.key("image"), "%s will not work: it has to control Docker, and docker.sock creates no containers here. "+
					"Instead, %s. Remove the service, or give it `profiles: [docker]`", name, instead)
			}
		}
	}
}

// warnOfGrants names the commands that let a program act on its own project. A socket proxy needs them in its place.
func (t *translation) warnOfGrants(s *service, program string, roles []string) {
	account, commands := compose.SocketAccountPrefix+"PROXY", []string{}
	if s.pod.hasSocket() {
		account = s.pod.socketAccount()
	}
	for _, role := range roles {
		commands = append(commands, "`"+carried.SocketGrant(role, t.plan.Namespace, t.plan.Namespace, account)+"`")
	}
	t.warn(s.key("image"), "%s acts on this project's containers only after an administrator has run %s. It cannot "+
		"create containers", program, strings.Join(commands, " and "))
}

// namesSocketProxy tells whether a service's command or variables have an address such as tcp://socket-proxy:2375.
func namesSocketProxy(s *service) bool {
	words := slices.Concat([]string(s.Entrypoint), []string(s.Command))
	for value := range maps.Values(s.Environment) {
		if value != nil {
			words = append(words, *value)
		}
	}
	return slices.ContainsFunc(words, regexp.MustCompile(`(^|[/=])[\w-]+:2375\b`).MatchString)
}

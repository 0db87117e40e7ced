package translate

import (
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
)

// dockerControllers are the programs that need more of Docker's API than docker.sock serves, by the last part of their
// image's name, with what does their job here.
func dockerControllers() map[string]string {
	const (
		console = "`rookery console` shows, deploys, edits and restarts the projects of all peers"
		updates = "the label rookery.io/image-updates: always in a service's deploy.labels updates it when its tag moves"
		news    = "`rookery status` and `rookery image list` name the tags that have moved"
		healing = "`restart: always` restarts a service that ends, and `rookery alerts` reports one that is unhealthy"
		cron    = "a CronJob runs a command on a schedule: see `rookery create cronjob --help`"
		backups = "`rookery backup schedule` saves all volumes, without stopping a service"
		cleanup = "each peer deletes its unused images by itself"
	)
	all := map[string]string{}
	for instead, images := range map[string]string{
		console: "portainer portainer-ce portainer-ee portainer/agent dockge yacht arcane dockhand komodo-periphery",
		updates: "watchtower ouroboros shepherd",
		news:    "diun wud whats-up-docker",
		healing: "autoheal docker-autoheal deunhealth",
		cron:    "ofelia chadburn swarm-cronjob deck-chores",
		backups: "docker-volume-backup nautical-backup",
		cleanup: "docker-gc docker-gc-cron",
	} {
		for image := range strings.FieldsSeq(images) {
			all[image] = instead
		}
	}
	return all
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
		for name, instead := range dockerControllers() {
			if strings.HasSuffix("/"+repository(s.Image), "/"+name) {
				t.plan.Ineffective = append(t.plan.Ineffective, s.Name)
				t.warn(s.key("image"), "%s will not work: it has to control Docker, and docker.sock is read-only here. "+
					"Instead, %s. Remove the service, or give it `profiles: [docker]`", name, instead)
			}
		}
	}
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

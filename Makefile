# Rookery. `sudo make up` and `sudo make test` are all that a fresh Debian 12
# machine needs; each installs what is missing first.

SHELL      := /bin/bash -o pipefail
GO_VERSION := 1.27.5
export PATH := $(CURDIR)/bin/node/bin:$(PATH):/usr/local/go/bin
export CGO_ENABLED := 0
# grpcnotrace, gomailnotpl: a trace page and mail templates pull in text/template, which turns off dead-code
# elimination (12 MB of binary). The others keep C libraries out of the Podman bindings.
TAGS       := containers_image_openpgp,exclude_graphdriver_btrfs,exclude_graphdriver_devicemapper,remote,grpcnotrace,gomailnotpl
# No program keeps what is for debuggers, so the compiler need not write it. internal/testing/bubble needs the linker's flag.
export GOFLAGS := -trimpath -buildvcs=false -gcflags=all=-dwarf=false -ldflags=-checklinkname=0 -tags=$(TAGS)
# Compilers and linkers end before their memory matters. The daemon must not inherit it.
GO         := GOGC=300 go
VERSION    := $(shell configs/version.sh)
KUBERNETES := $(shell sed -n 's/^\tk8s.io\/kubernetes \(v[0-9.]*\).*/\1/p' go.mod)
HELM       := $(shell sed -n 's/^\thelm.sh\/helm\/v4 \(v[0-9.]*\).*/\1/p' go.mod)
STAMP      := -s -w -X main.version=$(VERSION) -X helm.sh/helm/v4/internal/version.version=$(HELM) \
  -X k8s.io/component-base/version.gitVersion=$(KUBERNETES)+rookery \
  -X k8s.io/component-base/version.gitMajor=1 -X k8s.io/component-base/version.gitMinor=$(word 2,$(subst ., ,$(KUBERNETES)))
BENCH      ?= .
PREFIX     ?= /usr/local
# The packages in which goroutines meet. They are also tested with the race detector. The longest come first.
RACE       := ./node/... ./raftstore/... ./volume/copies ./network/ingress ./runtime/... ./network/overlay/userwg ./cluster/... \
  ./dnsserver ./network/ingress/acme ./network/ingress/relay ./network/announce ./network/routes ./network/refused ./admin/alert \
  ./admin/status/monitor ./control/apiserver/direct ./internal/follow ./volume/operation/runner ./volume/mounts ./volume/journal/...
# All packages that need no lab, the slowest first.
SLOW       := ./network ./node ./control/apiserver ./volume/copies ./raftstore ./volume/store/btrfs ./runtime/podman ./network/ingress
UNIT        = $(SLOW) $(filter-out $(shell go list $(SLOW)),$(shell go list ./... | grep -v '/rookery/test/')) \
  ./test/bench ./test/image ./test/lab ./test/lab/labtest ./test/registry ./test/repo ./test/sim/internal/...
# The lab tests of `make test`, which show the main job on real Podman.
MAIN_TESTS := TestSurvivesItsMachine|TestLosingAPeer|TestRolloutFailsNoRequest
# The simulation's longest seeded tests. They take half of its time, so `make test` leaves them to `make test-extended`.
SIM_WALKS  := TestWalk|TestNeverTwoHolders
# Each has a lab of its own, so they run beside each other.
# The longest come first, and those that mostly wait beside others that work.
SHORT_LABS := compose faults e2e volumes livedin delivery engine pools blackout halfdead restore manual witness restarts baddays hidden families pressure problems release
SOAK_LABS  := gateway operators devices nas packages
LABS        = $(addprefix ./test/,$(filter-out $(APART),$(SHORT_LABS)) $(if $(SHORT),,$(SOAK_LABS)))
# Of what is tested in many ways or many times, -short does a part. `make soak` does all.
SHORT      := -short
TIMEOUT     = -timeout $(if $(SHORT),25m,0) # of one package: what hangs is told, and is no reason to wait for an hour
# Built before the labs start, so that no compiler runs beside them. A test that runs alone builds what it needs.
LAST       := $(shell sed -n 's/^const last = "\(.*\)"/\1/p' test/release/build_test.go)
RELEASE     = $(if $(RUN),,$(if $(filter %/release,$(LABS)),$(shell git cat-file -e $(LAST) 2>/dev/null && echo bin/rookery-$(LAST))))
# $(call long,LAB,FILES) are the files if that lab is to run in its long form.
long        = $(if $(SHORT),,$(if $(filter %/$1,$(LABS)),$2))
LIVED_IN    = $(if $(filter %/livedin,$(LABS)),$(if $(if $(RUN),$(findstring LivedIn,$(RUN)),all),bin/systems/debian13))
HELMS       = $(call long,e2e,bin/helm3)
DEBIAN      = $(call long,packages,bin/debian)
DOCKER      = $(call long,compose,bin/docker-compose bin/docker-clients bin/systems/debian13 bin/systems/docker)
GATEWAY     = $(call long,gateway,bin/gateway-conformance bin/gateway-echo.tar)
SHOP        = $(call long,halfdead,bin/systems/month)
DEVICES     = $(call long,devices,bin/device-plugins.tar bin/dra-driver.tar bin/pod-signer.tar)
OPERATORS   = $(call long,operators,$(patsubst %,bin/operators/%.tar,controller webhook cainjector source-controller kustomize-controller cnpg))
GATEWAY_IMAGES := $(addprefix gateway-api/echo-basic:,v1.5.1 v1.6.0-dev.2 v1.6.0-dev.3) coredns/coredns:v1.12.2
GOTESTSUM  := gotest.tools/gotestsum@v1.13.0

NFPM       := github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.49.2
ARCHS      ?= amd64 arm64 arm
PACKAGES   := bin/packages
FOR        ?= 10m
KILLS      ?= 200
# Where make check learns of vulnerabilities. Empty: there is no way there.
VULNDB     ?= https://vuln.go.dev

.PHONY: build up down deps deps-test deps-soak deps-go env quick test test-extended main-labs other-labs in-process sim sim-walks sim-race lab-count corpus unit race unit-race upgrade-test lab-test console-test system-test soak kills month check bench fuzz packages release npm clean

build: deps-go bin/rookery bin/lab bin/hello.tar bin/busybox.tar

# The checksums of all our files that a program is made of, embedded ones too. The list is written only when it changes.
INPUTS := {{if and .Module (or .Module.Main (and .Module.Replace (not .Module.Replace.Version)))}}$(foreach kind,GoFiles SFiles \
  EmbedFiles,{{range .$(kind)}}{{$$.Dir}}/{{.}}{{"\n"}}{{end -}}){{end}}
.PHONY: always
bin/.inputs/%: always | deps-go
	@mkdir -p $(@D) && go list -deps -f '$(INPUTS)' ./$* | sed 's|^$(CURDIR)/||' | xargs -d '\n' sha256sum go.mod go.sum >$@.$$$$ && \
	  if cmp -s $@.$$$$ $@; then rm $@.$$$$; else mv $@.$$$$ $@; fi

EMBEDDED := $(patsubst %,cmd/rookery/embedded/programs/%.zst,kubectl delivery witness trial guard wireguard dockersocket filetools mount passkey)

# The same for the version: a commit or a tag changes it, and none of those files.
bin/.version: always
	@mkdir -p $(@D) && cmp -s - $@ <<<'$(VERSION)' || echo '$(VERSION)' >$@

bin/.inputs/cmd/rookery: $(EMBEDDED) admin/console/dist/index.html.gz
bin/rookery: bin/.inputs/cmd/rookery bin/.version
	$(GO) build -ldflags '$(STAMP)' -o $@ ./cmd/rookery
	ln -sf rookery bin/kubectl

# The web console, from its TypeScript and the vendored libraries. This needs no Node.js.
admin/console/dist/index.html.gz: $(shell find admin/console/src admin/console/bundle third_party/npm) admin/console/tsconfig.json
	$(GO) generate ./admin/console

# Vendors the console's libraries anew: after a change of admin/console/package.json, or of what admin/console/src imports from them.
npm: admin/console/node_modules/.package-lock.json
	cd admin/console && $(GO) run ./bundle -vendor

admin/console/node_modules/.package-lock.json: admin/console/package-lock.json
	cd admin/console && npm ci --ignore-scripts

# The programs that rookery carries. Only kubectl and delivery report a version.
$(EMBEDDED): cmd/rookery/embedded/programs/%.zst: bin/.inputs/cmd/%
	$(GO) build -ldflags '$(if $(filter kubectl delivery,$*),$(STAMP),-s -w)' -o bin/.$* ./cmd/$*
	zstd -q -12 -f bin/.$* -o $@ && rm bin/.$*

bin/lab: bin/.inputs/test/lab/labcmd
	$(GO) build -ldflags '-s -w' -o $@ ./test/lab/labcmd

bin/hello.tar: bin/lab bin/.inputs/configs/samples/hello
	$(GO) build -ldflags '-s -w' -o bin/hello ./configs/samples/hello
	bin/lab image --name localhost/hello:1 --name localhost/hello:2 --entrypoint /hello --file /hello=bin/hello $@

bin/busybox.tar: bin/lab
	bin/lab image --name localhost/busybox:1 --file /bin/busybox=/bin/busybox --applets /bin/busybox $@

up: deps build
	PREFIX=$(PREFIX) configs/samples/up.sh

down:
	PREFIX=$(PREFIX) configs/samples/down.sh

deps:
	configs/deps.sh $(GO_VERSION)

deps-test deps-soak: deps-%:
	configs/deps.sh $(GO_VERSION) $*

deps-go:
	@command -v go >/dev/null || { echo "there is no Go on PATH: run \`sudo make deps\`" >&2; exit 1; }

# What `go` and gopls need outside of make: eval "$(make -s env)". Before a test, vet would look through all of Kubernetes.
env:
	@echo "export CGO_ENABLED=0 GOFLAGS='$$GOFLAGS -vet=off'"

# The tests that need no root, as any user, without the long walks. Go's cache answers for the packages that a change does not reach.
quick: deps-go bin/gotestsum bin/pebble
	ROOKERY_SKIP_ROOT=1 FORMAT=pkgname test/run.sh quick ./test/sim $(UNIT) -- $(SHORT) -p 4 -parallel 4 $(TIMEOUT) \
	  $(if $(RUN),-run='$(RUN)',-skip='^($(SIM_WALKS))$$')

# It compiles Kubernetes once.
test: deps-test build in-process main-labs
	@test/recap.sh

# The rest of what CI runs. It compiles Kubernetes twice more: for the last release, and for the race detector.
test-extended: deps-test build upgrade-test race sim-walks other-labs console-test system-test lab-count
	@test/recap.sh

main-labs: build
	$(MAKE) -o build lab-test RUN='$(MAIN_TESTS)' TIER=main

other-labs: build
	$(MAKE) -o build lab-test APART=release SKIP='$(MAIN_TESTS)'

# No other lab runs beside this one: the earlier program gives a restarting peer only the 10 s of its lease.
upgrade-test: build
	$(MAKE) -o build lab-test LABS=./test/release TIER=upgrade

# Where one of them waits the other works.
in-process: deps-go bin/gotestsum
	$(MAKE) -j2 unit sim SKIP='$(SIM_WALKS)'

sim-walks:
	$(MAKE) sim RUN='^($(SIM_WALKS))$$$$' TIER=walks

# Whole peers in virtual time (docs/design/simulation.md). SEEDS=7 or SEEDS=100-200 chooses the walks, and STORY=1 prints each.
sim: TIMEOUT = -timeout $(if $(SHORT),45m,0) # it shares the processor with the unit tests
sim: deps-go bin/gotestsum
	FORMAT=$(if $(STORY),standard-verbose,testname) test/run.sh $(or $(TIER),sim) ./test/sim -- $(SHORT) -count=1 $(TIMEOUT) \
	  $(RUN:%=-run='%') $(if $(SKIP),-skip='^($(SKIP))$$')
	@[ $(MAKELEVEL) != 0 ] || grep -q '"Action":"run"' "$${RESULTS:-bin/tests}/sim.json" || { echo 'no test of test/sim matches RUN' >&2; exit 1; }

# That takes too long for each run of the tests, and compiles Kubernetes once more.
sim-race: deps-go bin/gotestsum
	CGO_ENABLED=1 test/run.sh sim-race ./test/sim -- -race -short -count=1 -timeout 0 $(RUN:%=-run='%')

# Times vary from machine to machine, so this number is what keeps CI short.
lab-count:
	test/labcount.sh

bin/gotestsum:
	GOBIN=$(CURDIR)/bin go install $(GOTESTSUM)

# Without root or Podman these fail: a test that is skipped in silence proves nothing.
race: deps-go bin/gotestsum
	CGO_ENABLED=1 FORMAT=pkgname test/run.sh race $(RACE) -- -race $(SHORT) -p 3 -parallel 6 -count=1 $(TIMEOUT) $(RUN:%=-run='%')

unit: deps-go bin/gotestsum
	FORMAT=pkgname test/run.sh unit $(UNIT) -- $(SHORT) -p 4 -parallel 3 -count=1 $(TIMEOUT) $(RUN:%=-run='%')
	cd third_party/inf && go test -vet=off -count=1 .

# The others with the race detector, too. That takes too long for each run of the tests.
# The detector needs cgo, with which the jail cannot drop the privileges of all its threads.
unit-race:
	$(MAKE) race RACE='$(filter-out %/cmd/delivery/jail $(shell go list $(RACE)),$(shell go list $(UNIT)))'

# Helm 4 is `rookery helm`. Helm 3 is in a module of its own: nothing of it is in the binary or its go.mod.
bin/helm3: bin/helm%: test/helm/go.mod test/helm/go.sum
	cd test/helm && $(GO) build -ldflags '-s -w' -o ../../$@ helm.sh/helm/v$*/cmd/helm

# The ACME server of the tests, too.
bin/pebble: test/pebble/go.mod test/pebble/go.sum
	cd test/pebble && $(GO) build -ldflags '-s -w' -o ../../$@ github.com/letsencrypt/pebble/v2/cmd/pebble

unit race lab-test: bin/pebble

# The Gateway API's conformance suite is one too, and so is the server that it asks. CoreDNS stands in its manifests for UDPRoutes only,
# which are not tested: the same server takes its place.
bin/gateway-conformance: test/conformance/go.mod test/conformance/go.sum
	cd test/conformance && $(GO) test -c -ldflags '-s -w' -o ../../$@ sigs.k8s.io/gateway-api/conformance

bin/gateway-echo.tar: bin/lab test/conformance/go.mod test/conformance/go.sum
	cd test/conformance && $(GO) build -ldflags '-s -w' -o ../../bin/gateway-echo sigs.k8s.io/gateway-api/conformance/echo-basic
	bin/lab image $(GATEWAY_IMAGES:%=--name registry.k8s.io/%) --entrypoint /gateway-echo --file /gateway-echo=bin/gateway-echo $@

# The plugins of test/devices.
bin/device-plugins.tar: go.mod $(wildcard test/devices/generic/*) bin/lab
	$(GO) build -ldflags '-s -w' -o bin/sample-device-plugin k8s.io/kubernetes/test/images/sample-device-plugin
	cd test/devices/generic && $(GO) build -ldflags '-s -w' -o ../../../bin/generic-device-plugin tool
	bin/lab image --name localhost/device-plugins:1 --entrypoint /generic \
	  --file /generic=bin/generic-device-plugin --file /sample=bin/sample-device-plugin $@

bin/pod-signer.tar: bin/.inputs/test/devices/signer bin/lab
	$(GO) build -ldflags '-s -w' -o bin/pod-signer ./test/devices/signer
	bin/lab image --name localhost/pod-signer:1 --entrypoint /signer --file /signer=bin/pod-signer $@

# It needs a newer CDI library than Podman's bindings do, so it has a go.mod of its own.
bin/dra-driver.tar: $(wildcard test/devices/dra/*) bin/lab
	cd test/devices/dra && $(GO) build -ldflags '-s -w' -o ../../../bin/dra-driver tool
	bin/lab image --name localhost/dra-driver:1 --entrypoint /dra-driver --file /dra-driver=bin/dra-driver $@

# The operators of test/operators, each from a module of its own (docs/reference/operators.md). Users and paths in the
# images are those of the projects' own.
bin/cert-manager: $(wildcard test/operators/certmanager/*)
	cd test/operators/certmanager && $(GO) build -ldflags '-s -w' -o ../../../$@ .

bin/flux/source-controller bin/flux/kustomize-controller &: $(wildcard test/operators/flux/*)
	cd test/operators/flux && $(GO) build -ldflags '-s -w' -o ../../../bin/flux/ tool

bin/cnpg-manager: $(wildcard test/operators/cnpg/*)
	cd test/operators/cnpg && $(GO) build -ldflags '-s -w' -o ../../../$@ tool

$(patsubst %,bin/operators/%.tar,controller webhook cainjector): bin/operators/%.tar: bin/cert-manager bin/lab
	mkdir -p $(@D) && bin/lab image --name localhost/jetstack/cert-manager-$*:v0.0.0 --user 1000 --entrypoint /$* --file /$*=$< $@

bin/operators/%-controller.tar: bin/flux/%-controller bin/lab
	mkdir -p $(@D) && bin/lab image --name localhost/fluxcd/$(<F):1 --user 65534:65534 --entrypoint /$(<F) --file /$(<F)=$< $@

bin/operators/cnpg.tar: bin/cnpg-manager bin/lab
	mkdir -p $(@D) && bin/lab image --name localhost/cloudnative-pg:1 --user 65532:65532 --entrypoint /manager \
	  --file /manager=$< --file /operator/manager_$(shell go env GOARCH)=$< $@

# The yardstick of `rookery compose`: conda-forge's build, or the one on PATH.
bin/docker-compose:
	if command -v micromamba >/dev/null; then \
	  micromamba create -q -y -p '$(CURDIR)/$@.env' -c conda-forge docker-compose=5.5.1 && cp $@.env/bin/docker-compose $@ && rm -rf $@.env; \
	else cp "$$(command -v docker-compose)" $@ || { echo 'put micromamba or docker-compose on PATH' >&2; exit 1; }; fi

# Docker's command line and Traefik, as clients of docker.sock.
bin/docker-clients:
	micromamba create -q -y -p '$(CURDIR)/$@' -c conda-forge docker-cli traefik

# A fresh Debian with the package and what that needs, downloaded.
bin/debian: bin/rookery test/packages/debian.sh
	$(MAKE) packages ARCHS=$(shell go env GOARCH)
	test/packages/debian.sh $@ "$$(ls -t bin/packages/*.deb | head -1)" "$$(ls -t bin/packages/*.rpm | head -1)"
	touch $@

# Root file systems of newer systems, for lab hosts to boot. They are made once: remove one to have newer packages.
# debian13 also has the programs of the lived-in hosts, which no other host starts; one from before them is made anew.
bin/systems/debian13: $(if $(wildcard bin/systems/debian13/usr/sbin/dockerd),,always)
bin/systems/debian13: OTHERS := docker.io docker-cli docker-compose iptables ufw firewalld network-manager
bin/systems/debian13 bin/systems/podman6: bin/systems/%:
	test/systems/root.sh $* $@ $(OTHERS)
	echo 'module systems' >$(@D)/go.mod # so that ./... does not walk through them

# The hosts of `make month` and of TestSeededWalks, with the clients that its script uses, and the files of its image.
bin/systems/docker:
	test/systems/root.sh debian13 $@ docker.io docker-cli docker-compose git jq mosquitto-clients
	echo 'module systems' >$(@D)/go.mod

bin/month.tar: test/compose/testdata/month/image.sh | bin/systems/debian13
	$< $@

# The same files in a directory, for the applications of test/halfdead.
bin/systems/month: bin/month.tar
	rm -rf $@ $@.new && mkdir $@.new && tar xf $< -C $@.new && mv $@.new $@ && touch $@

# The program of an earlier commit, for test/release. Go's cache serves as far as that commit has today's GOFLAGS.
bin/rookery-%: | deps-go
	@git cat-file -e '$*^{commit}' || { echo 'this clone lacks commit $*: run `git fetch --unshallow`' >&2; exit 1; }
	source=$$(mktemp -d) && trap 'rm -rf "$$source"' EXIT && git archive $* | tar x -C "$$source" && \
	  MAKEFLAGS= make -C "$$source" bin/rookery VERSION=$* && install -D "$$source/bin/rookery" $@.new && mv $@.new $@

# RUN=TestName runs that test alone; with ROOKERY_LAB_SYSTEM=debian13 or podman6 the peers boot that system.
lab-test: build bin/gotestsum $(RELEASE) $(HELMS) $(GATEWAY) $(OPERATORS) $(DEVICES) $(DEBIAN) $(DOCKER) $(SHOP) $(LIVED_IN) $(ROOKERY_LAB_SYSTEM:%=bin/systems/%)
	packages='$(LABS)'; [ -z '$(RUN)' ] || packages=$$(grep -rlE 'func ($(RUN))\(' $(LABS) | xargs -r dirname | sort -u | sed 's,^test,./test,'); \
	test/run.sh $(or $(TIER),labs)$(ROOKERY_LAB_SYSTEM:%=-%) --again $$packages -- $(SHORT) -p 3 -parallel 2 -count=1 $(TIMEOUT) $(if $(RUN),-run='^($(RUN))$$') $(if $(SKIP),-skip='^($(SKIP))$$')

# The web console in Chromium. It takes two cores, so no other lab runs beside it. WALKS=logs runs the walks that match.
console-test: build bin/gotestsum admin/console/node_modules/.package-lock.json
	ROOKERY_WALKS='$(WALKS)' FORMAT=standard-verbose test/run.sh console ./test/console -- $(SHORT) -count=1 -timeout 40m

# The runtime's tests and the labs on newer systems: with -short on Debian 13, and those that lean most on Podman and systemd.
# test/packages and test/livedin boot machines of their own; test/operators reads Go's module cache, which those systems do not see.
SYSTEMS      = debian13 $(if $(SHORT),,podman6)
SYSTEM_LABS  = $(filter-out ./test/packages ./test/livedin ./test/operators,$(LABS))
SYSTEM_TESTS := TestNamesAnswerWhereverTheyAreAsked|TestPodFieldsOwnUsers|TestPodSecurity|TestTrialPod|TestListsTornByPowerLoss|TestReboot

system-test:
	$(MAKE) -k $(if $(SHORT),-j2) $(SYSTEMS:%=runtime-on-%) $(SYSTEMS:%=labs-on-%)

runtime-on-%: build bin/gotestsum bin/guest bin/systems/%
	FORMAT=pkgname test/run.sh runtime-$* ./runtime/podman -- $(SHORT) -parallel 6 -count=1 $(TIMEOUT) \
	  -exec "'$(CURDIR)/bin/lab' run --system $* --env 'ROOKERY_GUEST=$(CURDIR)/bin/guest' --"

labs-on-%: build bin/gotestsum bin/systems/%
	$(MAKE) -o build lab-test ROOKERY_LAB_SYSTEM=$* LABS='$(SYSTEM_LABS)' RUN='$(if $(SHORT),$(SYSTEM_TESTS))'

# What runs in the containers of the runtime's tests: those systems have no Go to build it.
bin/guest: bin/.inputs/runtime/runtimetest/guestcmd
	$(GO) build -ldflags '-s -w' -o $@ ./runtime/runtimetest/guestcmd

# Every test in full: each network with each IP family, long walks, hundreds of kills; then fuzzing. It takes hours.
# A part is a target, LAB.lab or LAB.SYSTEM.lab. PARTS='fuzz volumes.%' selects some, and SHARD=2/12 every twelfth.
PARTS     ?= %
SHARD     ?= 1/1
SOAK_PARTS = unit-race race unit sim sim-race $(LABS:./test/%=%.lab) console-test \
  $(foreach system,$(SYSTEMS),runtime-on-$(system) $(SYSTEM_LABS:./test/%=%.$(system).lab)) kills month nas-test vm-test fuzz

soak: SHORT :=
soak: deps-soak build bin/gotestsum
	test/soak.sh $(SHARD) $(filter $(PARTS),$(SOAK_PARTS))

%.lab: always
	$(MAKE) lab-test LABS=./test/$(basename $*) ROOKERY_LAB_SYSTEM=$(subst .,,$(suffix $*))

# The kernel's NFS and SMB clients against Debian's servers, in User-mode Linux (docs/lab.md).
.PHONY: nas-test
nas-test: deps-soak
	go test -vet=off -count=1 -timeout 20m -v -exec '$(CURDIR)/test/nas/boot.sh' -run '$(or $(RUN),Kernel)' ./test/nas

# Debian 13 on its own kernel in QEMU, one machine after the other (docs/lab.md). RUN=TestSELinux runs that one alone.
.PHONY: vm-test
vm-test: build bin/gotestsum bin/vm/disk
	$(MAKE) packages ARCHS=amd64
	ROOKERY_DEB=$$(ls -t $(CURDIR)/bin/packages/*_amd64.deb | head -1) test/run.sh vm ./test/vm -- -count=1 -timeout 0 $(RUN:%=-run='%')

# The btrfs tests, TIMES times on each of Debian's arm64 kernels in QEMU. Without RUN, vm-test includes them.
TIMES ?= 1
PAGES ?= 16k 4k
.PHONY: vm-btrfs-test
vm-test: $(if $(RUN),,vm-btrfs-test)
vm-btrfs-test: deps-go bin/vm-arm/done
	for pages in $(PAGES); do GOARCH=arm64 go test -vet=off -short -v -count=$(TIMES) -timeout 0 $(RUN:%=-run='%') \
	  -exec "$(CURDIR)/test/vm/arm-run.sh $(CURDIR)/bin/vm-arm $$pages" ./volume/store/btrfs || exit 1; done

bin/vm-arm/done: test/vm/arm-disk.sh test/vm/arm-init.sh
	test/vm/arm-disk.sh bin/vm-arm

bin/vm/disk: test/vm/disk.sh test/systems/root.sh $(shell find test/vm/guest -type f)
	test/vm/disk.sh bin/vm

# The daemon killed at random moments while it starts a pod, as often as is promised.
kills: build bin/gotestsum
	ROOKERY_KILLS=$(KILLS) test/run.sh kills ./test/restarts -- -count=1 -timeout 0 -run '^TestKilledWhileStarting$$'

# A month of habits with real applications, under Docker and under Rookery. RUN=docker, here, elsewhere or faults runs one.
month: build bin/gotestsum bin/systems/docker bin/month.tar
	ROOKERY_LAB_SYSTEM=docker test/run.sh month ./test/compose -- -count=1 -timeout 0 -run '^TestMonth$$$(RUN:%=/^%$$)'

# The console's types and linter, and that the vendored libraries are those of the lock file.
.PHONY: check-console
check-console: deps-go lint-console
	@before=$$(sha256sum third_party/npm/*) && $(MAKE) -s npm && diff <(echo "$$before") <(sha256sum third_party/npm/*) || \
	  { echo 'third_party/npm was not current: commit what `make npm` writes' >&2; exit 1; }

lint-console: admin/console/node_modules/.package-lock.json
	cd admin/console && node_modules/.bin/tsc && node_modules/.bin/eslint --max-warnings 0 .

.PHONY: check-go check-advisories lint-console
check: check-console check-go

check-go: deps-go
	@test -z "$$(gofmt -l $$(git ls-files '*.go'))" || { gofmt -l $$(git ls-files '*.go'); exit 1; }
	go vet ./...
	go mod tidy -diff
	cd test/helm && go mod tidy -diff
	cd test/pebble && go mod tidy -diff
	cd test/conformance && go mod tidy -diff
	cd test/operators/certmanager && go mod tidy -diff
	cd test/operators/cnpg && go mod tidy -diff
	cd test/devices/generic && go mod tidy -diff
	cd test/devices/dra && go mod tidy -diff
	cd test/bench/coredns && go mod tidy -diff
	go run honnef.co/go/tools/cmd/staticcheck@v0.8.2 ./...
	go run ./internal/testing/typecheck arm ./cmd/... # numbers of 32 bits
	@$(MAKE) -s check-advisories

# A finding that the page does not list fails; a database out of reach does not, but nobody shall take that for a pass.
check-advisories: deps-go
	@[ -z '$(VULNDB)' ] || { mkdir -p bin; \
	  out=$$(go run golang.org/x/vuln/cmd/govulncheck@v1.11.0 -db '$(VULNDB)' -scan package -format json ./... 2>&1 >bin/govulncheck.json); rc=$$?; echo "$$out" >&2; }; \
	if [ -z '$(VULNDB)' ] || { (( rc )) && grep -q '^govulncheck: fetching vulnerabilities' <<<"$$out"; }; then \
		echo '*** WARNING: the vulnerability database could not be reached: NOTHING was checked for known vulnerabilities ***' >&2; \
	else (( rc == 0 )) && go run ./internal/testing/advisories docs/design/advisories.md <bin/govulncheck.json; fi

# How many of the Compose files below CORPUS are taken (docs/design/budgets.md). Docker Compose says which are valid.
corpus: deps-go
	@[ -d '$(CORPUS)' ] || { echo 'name a directory of Compose projects: make corpus CORPUS=DIR' >&2; exit 1; }
	$(MAKE) bin/docker-compose
	PATH='$(CURDIR)/bin':$$PATH ROOKERY_COMPOSE_CORPUS='$(abspath $(CORPUS))' \
	  go test -vet=off -count=1 -timeout 0 -v -run TestCorpus ./apps/compose/translate/conformance

# The API under random requests, then every fuzz target that there is, one after the other, each so long; make fuzz
# FOR=1h goes on longer. What failed is printed with its seed, or kept in testdata.
fuzz: deps-go
	FUZZ_FOR=$(FOR) go test -vet=off -count=1 -timeout 0 -v -run TestFuzz ./control/apiserver/apifuzz
	test/fuzz.sh $(FOR) .

bench: deps-test build
	if grep -qE '$(BENCH)' <<<$$'proxy\nmount'; then test/bench/tools.sh; fi
	if grep -qE '$(BENCH)' <<<compose; then $(MAKE) bin/docker-compose bin/systems/debian13; fi
	if grep -qE '$(BENCH)' <<<trouble; then $(MAKE) bin/systems/docker; fi
	if grep -qE '$(BENCH)' <<<$$'trouble\ncutoff\nlossy\nbusy'; then $(MAKE) bin/systems/debian13; fi
	if grep -qE '$(BENCH)' <<<console; then $(MAKE) admin/console/node_modules/.package-lock.json; fi
	go run ./test/bench -bin bin -run '$(BENCH)'

# Packages for Debian and its kin, for RPM systems, and plain archives, in bin/packages. ARCHS=amd64 makes those of one only.
packages: deps-go bin/nfpm bin/rookery bin/lab
	for arch in $(ARCHS); do GOGC=300 configs/packages/build.sh $$arch '$(VERSION)' '$(STAMP)' $(PACKAGES) || exit 1; done

# The same of a clean commit, in bin/release, with checksums that KEY signs. The key is tried before the long build.
release: deps-go
	@[ -f "$$KEY" ] || { echo 'give the secret key: make release KEY=/path/to/key (`minisign -G` makes one)' >&2; exit 1; }
	@changes=$$(git status --porcelain --untracked-files=normal) && [ -z "$$changes" ] || \
	  { printf '%s\n' 'a release is made of a commit: commit or remove these changes' "$$changes" >&2; exit 1; }
	@[ "$$(go env GOVERSION)" = go$(GO_VERSION) ] || { echo 'a release needs Go $(GO_VERSION): set GOTOOLCHAIN=go$(GO_VERSION)' >&2; exit 1; }
	minisign -S -s "$$KEY" -m /dev/null -x /dev/null
	rm -rf bin/release
	$(MAKE) packages PACKAGES=bin/release
	cd bin/release && sha256sum rookery* | LC_ALL=C sort -k2 >SHA256SUMS
	minisign -S -s "$$KEY" -m bin/release/SHA256SUMS -t 'rookery $(VERSION)'

bin/nfpm:
	GOBIN=$(CURDIR)/bin go install $(NFPM)

clean:
	rm -rf bin $(EMBEDDED) admin/console/dist/*.gz admin/console/node_modules

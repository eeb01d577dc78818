# There are two builds. demo, check and test share an incremental debug build, unless RELEASE=1.
# Everything else shares a release build. docs/internals/building.md has the reasons.
SWIFT ?= swift
# DEBUG_INFO=dwarf builds more slowly, and gives backtraces line numbers.
DEBUG_INFO ?= none
# SwiftPM plans the build again whenever its environment differs, so make's variables stay out.
SWIFT_ENV = env $(addprefix -u ,MAKEFLAGS MAKELEVEL MAKEOVERRIDES MFLAGS MODULE TEST RELEASE)
# The compilers take a fifth less time with jemalloc and huge pages, where that is installed.
JEMALLOC := $(wildcard /usr/lib/$(shell uname -m)-linux-gnu/libjemalloc.so.2)
FAST_MALLOC = $(if $(JEMALLOC),LD_PRELOAD=$(JEMALLOC) MALLOC_CONF=thp:always)
SWIFT_BUILD = $(FAST_MALLOC) $(SWIFT) build -debug-info-format $(DEBUG_INFO)
BUILD_RELEASE = $(SWIFT_ENV) $(SWIFT_BUILD) -c release --pkg-config-path "$(CURDIR)/.build/archives"
BUILD_DEBUG = $(SWIFT_ENV) SWIFT_EXEC="$(CURDIR)/Scripts/setup/incremental-swiftc.sh" \
	$(SWIFT_BUILD) --scratch-path .build/dev --disable-index-store -Xswiftc -use-ld=lld
BIN = $(CURDIR)/.build/release
ifeq ($(RELEASE),1)
BUILD = $(BUILD_RELEASE)
BUILT = .build/release
else
BUILD = $(BUILD_DEBUG)
BUILT = .build/dev/debug
endif
SOURCES = Package.swift Sources Tests Examples/Hello/Package.swift Examples/Hello/Sources
# What `bored --version` shows.
export BORED_COMMIT := $(shell git describe --always --dirty --exclude '*' 2> /dev/null)

.PHONY: help deps build build-tests test check demo program install install-files install-services
.PHONY: uninstall python package bench fuzz lint format tidy docs containers ci clean
.PHONY: reference-models test-reference test-package test-household kubernetes
.PHONY: jobs install-jobs package-jobs service-files release test-release manual transcripts
.PHONY: archives compare-builds timestamps test-large-model test-ollama test-agents
.PHONY: labs ci-lint ci-arm64 ci-gpu ci-tests ci-idle-checks ci-tidy ci-reference

help:
	@echo "make demo     build, start a local mesh and send it a prompt"
	@echo "make test     build and run the quick tests; with RELEASE=1, all of them"
	@echo "make check    build and test one module, as in: make check MODULE=Gossip [TEST=NAME]"
	@echo "make build    build the optimized programs in .build/release, for real models"
	@echo "make install  install the program, its manual and completions in PREFIX=/usr/local"
	@echo "make package  build a .deb for Debian and Ubuntu in PACKAGES=.build/packages"
	@echo "make release  build the installer, archives, packages and wheels in .build/dist"
	@echo "make jobs     set up the sandbox for WebAssembly jobs; see also package-jobs"
	@echo "make ci       run everything that a change has to pass"
	@echo "make labs     run the labs of make ci as root, or one, as in: make labs LAB=pairing"
	@echo "make format   format the Swift code"
	@echo "make manual   regenerate the manual's pages on commands, limits and the data directory"
	@echo "make clean    delete what was compiled, but no download, package or key"
	@echo "also          deps reference-models test-reference python install-services"
	@echo "              uninstall test-package test-household bench fuzz lint tidy"
	@echo "              test-large-model test-release compare-builds docs containers kubernetes"
	@echo "              test-ollama test-agents transcripts"

deps:
	@Scripts/setup/deps.sh

timestamps:
	@Scripts/setup/touch-restored.sh

# The libraries that a release build links statically.
archives: deps timestamps
	@Packaging/archives.sh "$(CURDIR)/.build/archives"

build: archives
	$(BUILD_RELEASE)

build-tests: archives
	BORED_TESTS=all $(BUILD_RELEASE) --explicit-target-dependency-import-check error

demo check test manual: timestamps $(if $(filter 1,$(RELEASE)),archives,deps)

demo:
	@$(BUILD) --product bored
	$(BUILT)/bored demo

# Ends by saying what it left out. With CI=true, a test that lacks a tool or a file fails the run.
test:
	$(if $(findstring command,$(origin MODULE) $(origin TEST)), \
		$(error To select tests, use make check MODULE=NAME [TEST=NAME]))
	@BORED_TESTS=all $(BUILD)
	Scripts/checks/run-tests.sh $(BUILT)

# Builds only what one module's tests need. TEST selects tests by name, even slow ones.
check:
	@[ -d "Tests/$(MODULE)Tests" ] || { echo "Set MODULE to one of those with tests:" \
		$(patsubst Tests/%Tests,%,$(wildcard Tests/*Tests)); exit 64; }
	@BORED_TESTS=$(MODULE) $(BUILD)
	@$(if $(value TEST),BORED_SLOW_TESTS=1 BORED_TEST_OUTPUT=1) Scripts/checks/run-tests.sh $(BUILT) \
		$(if $(value TEST),--filter "$$TEST")

# The tests that compare results with other implementations' for the models in BORED_REFERENCE.
test-reference: build-tests
	Scripts/checks/run-tests.sh $(BIN) --filter '^(Checkpoints|Tokenizers|Transformers)Tests' \
		--filter 'blocks of other tools|ModelImportTests|split over three stages' \
		--skip 'a reranker|an MPNet encoder|the bits that it has alone|a draft head|in other families' \
		--skip 'the file that has both'

# Small models, and the results that transformers and llama.cpp compute for them.
reference-models:
	@Scripts/reference/reference-models.sh

# The Swift runtime is linked statically, so the program runs without a toolchain; most libraries of
# `make deps` stay shared. BORED names an already built program. DESTDIR is for packagers.
PREFIX ?= /usr/local
UNITS ?= $(PREFIX)/lib/systemd/system
ZSH_COMPLETIONS ?= $(PREFIX)/share/zsh/site-functions
ifeq ($(PREFIX),/usr/local)
# fish searches /usr/local only if XDG_DATA_DIRS names it, and SSH logins do not set that.
FISH_COMPLETIONS ?= /etc/fish/completions
else
FISH_COMPLETIONS ?= $(PREFIX)/share/fish/vendor_completions.d
endif
PACKAGES ?= .build/packages
ROOT = $(DESTDIR)$(PREFIX)
MANUAL = $(ROOT)/share/man/man1
COMPLETIONS = $(ROOT)/share/bash-completion/completions/bored \
	$(DESTDIR)$(ZSH_COMPLETIONS)/_bored $(DESTDIR)$(FISH_COMPLETIONS)/bored.fish
POLKIT_RULE = $(ROOT)/share/polkit-1/rules.d/60-bored.rules
SERVICES = $(DESTDIR)$(UNITS)/bored-node.service $(DESTDIR)$(UNITS)/bored-serve.service \
	$(DESTDIR)$(UNITS)/bored.slice $(ROOT)/lib/sysusers.d/bored.conf $(POLKIT_RULE)
JOBS_RUNTIME ?= .build/jobs

ifndef BORED
BORED = .build/release/bored
program: archives
	$(BUILD_RELEASE) --product bored
else
program:
endif

install: program install-files

# Checks that the destination is writable. Building never needs sudo.
ALLOWED = $(if $(word 2,$(ROOT)/),$(error DESTDIR and PREFIX must not contain spaces)) \
	@folder=$(ROOT); until [ -e "$$folder" ]; do folder=$$(dirname "$$folder"); done; \
	[ -w "$$folder" ] && { [ ! -e $(ROOT)/bin ] || [ -w $(ROOT)/bin ]; } \
		|| { echo "$(ROOT) is not yours to write. Type: sudo make \
$(@:service-files=install-services) PREFIX=$(PREFIX)$(DESTDIR:%= DESTDIR=%)"; exit 1; }

# The program generates its own man pages and completions. HOST_BORED stands in for one that was
# cross-compiled.
HOST_BORED ?= $(BORED)
install-files:
	$(ALLOWED)
	install -D -m 755 $(BORED) $(ROOT)/bin/bored
	install -d $(MANUAL) $(dir $(COMPLETIONS))
	$(HOST_BORED) help --manuals $(MANUAL)
	$(HOST_BORED) help --completions bash > $(word 1,$(COMPLETIONS))
	$(HOST_BORED) help --completions zsh > $(word 2,$(COMPLETIONS))
	$(HOST_BORED) help --completions fish > $(word 3,$(COMPLETIONS))
	chmod 644 $(MANUAL)/bored.1 $(MANUAL)/bored-*.1 $(COMPLETIONS)
	Packaging/manual.sh $(ROOT)/share/doc/bored/manual

# Copies files of Packaging to a directory, and adapts the paths in them to PREFIX.
copy = umask 022; for file in $(1); do \
	sed 's|/usr/|$(PREFIX)/|' Packaging/$$file > $(2)/$$(basename $$file) || exit 1; done

service-files:
	$(ALLOWED)
	install -d $(dir $(SERVICES)) $(ROOT)/share/bored $(ROOT)/share/doc/bored/examples
	install -m 644 Packaging/systemd/sysusers.conf $(ROOT)/lib/sysusers.d/bored.conf
	install -m 644 Packaging/systemd/60-bored.rules $(POLKIT_RULE)
	install -m 755 Packaging/services.sh $(ROOT)/share/bored
	install -m 644 Packaging/grafana/boredmesh.json $(ROOT)/share/doc/bored/examples/grafana.json
	$(call copy,$(addprefix systemd/bored,-node.service -serve.service .slice),$(DESTDIR)$(UNITS))
	$(call copy,config/node.env config/serve.env,$(ROOT)/share/bored)
	$(call copy,systemd/key.conf,$(ROOT)/share/doc/bored/examples)

# For systemd, after `make install`. Existing configuration files are kept.
install-services:
	$(ALLOWED)
	[ -n "$(DESTDIR)" ] || [ ! -e $(UNITS)/bored-node.service ] \
		|| grep -q BORED_CLOSED $(UNITS)/bored-node.service || Packaging/services.sh keep-open
	$(MAKE) --no-print-directory service-files
	install -d $(DESTDIR)/etc/bored
	for name in node serve; do \
		[ -e $(DESTDIR)/etc/bored/$$name.env ] \
			|| install -m 644 $(ROOT)/share/bored/$$name.env $(DESTDIR)/etc/bored || exit 1; \
	done
	chmod o= $(DESTDIR)/etc/bored/serve.env
	@echo "sudo sh -c 'systemd-sysusers && systemctl enable --now bored-node bored-serve'" \
		"  starts them"

# Stops and disables the services first. Keys, models and configuration are kept.
uninstall:
	$(ALLOWED)
	if [ -z "$(DESTDIR)" ] && [ -e $(UNITS)/bored-node.service ]; then \
		[ ! -d /run/systemd/system ] || systemctl stop bored-serve bored-node || exit 1; \
		systemctl disable bored-serve bored-node || exit 1; \
	fi
	if [ -z "$(DESTDIR)" ] && [ -e $(UNITS)/bored-job.socket ]; then \
		[ ! -d /run/systemd/system ] || systemctl stop bored-job.socket || exit 1; \
		systemctl disable bored-job.socket || exit 1; \
	fi
	rm -rf $(ROOT)/lib/bored-jobs $(addprefix $(DESTDIR)$(UNITS)/bored-job,.socket @.service)
	rm -rf $(ROOT)/share/bored $(ROOT)/share/doc/bored
	rm -f $(ROOT)/bin/bored $(MANUAL)/bored.1 $(MANUAL)/bored-*.1 $(COMPLETIONS) $(SERVICES)
	[ -n "$(DESTDIR)" ] || [ ! -d /run/systemd/system ] || systemctl daemon-reload
	@[ -n "$(DESTDIR)" ] || [ ! -d /var/lib/bored ] \
		|| echo "Keys, models and settings stay in /var/lib/bored and /etc/bored."

package: program
	Packaging/deb.sh $(BORED) $(PACKAGES)

release: timestamps
	Packaging/release/release.sh

# Tries the files of `make release` in fresh systems, and the arm64 program under QEMU. Needs root.
test-release: reference-models
	Scripts/integration/test-release.py .build/dist
	Scripts/integration/test-arm64.py .build/dist

# The sandbox for WebAssembly jobs. Programs that were built in this checkout find it in .build/jobs.
jobs:
	@Scripts/setup/jobs.sh

# For a program that `make install` has installed. Run `make jobs` first, without sudo.
install-jobs:
	$(ALLOWED)
	install -d $(ROOT)/lib/bored-jobs $(DESTDIR)$(UNITS)
	install -m 755 $(JOBS_RUNTIME)/bored-sandbox $(ROOT)/lib/bored-jobs
	install -m 644 $(JOBS_RUNTIME)/libwasmtime.so $(ROOT)/lib/bored-jobs
	$(call copy,systemd/bored-job.socket systemd/bored-job@.service,$(DESTDIR)$(UNITS))
	@echo "sudo systemctl enable --now bored-job.socket  lets the node's service run jobs"

package-jobs: jobs
	Packaging/deb-jobs.sh $(PACKAGES)

test-package: program
	Scripts/integration/test-package.sh "$$(Packaging/deb.sh $(BORED) $(PACKAGES))"

test-household: build
	Scripts/integration/test-household.py $(BIN)/bored

test-large-model: program
	Scripts/integration/test-large-model.py $(BORED) full

# Runs the files that the real `ollama create` makes. Needs root.
test-ollama: program reference-models
	@Scripts/setup/ollama.sh
	.build/reference-tools/bin/python -s Scripts/integration/test-ollama.py $(BORED)

# Long sessions of the latest Claude Code, Codex and aider, and Ollama's command. Needs root.
test-agents: program reference-models
	@Scripts/setup/agents.sh
	@Scripts/setup/ollama.sh
	Scripts/integration/test-agents.py $(BORED)

bench: build
	$(BIN)/bored-bench

fuzz: build jobs
	$(BIN)/bored-bench fuzz 1000000

lint:
	$(FAST_MALLOC) $(SWIFT) format lint --parallel --strict --recursive $(SOURCES)

format:
	$(SWIFT) format --parallel --in-place --recursive $(SOURCES)

tidy: build-tests
	$(BIN)/bored-tidy --objects $(BIN)

docs: build-tests
	$(BIN)/bored-tidy --binary $(BIN)/bored

manual:
	@$(BUILD) --product bored-tidy
	$(BUILT)/bored-tidy --write

# Runs the manual's console blocks. UPDATE=1 rewrites the output that differs. Needs root.
transcripts: program
	Scripts/integration/test-transcripts.py $(BORED) $(if $(UPDATE),--update)

containers: program
	Scripts/integration/test-containers.py $(BORED)

# Tests the Helm chart against a Kubernetes API server. Needs root.
kubernetes: program
	Scripts/integration/test-kubernetes.py $(BORED)

# The Python linters, and the API clients that tests use.
python:
	@Scripts/setup/python.sh

compare-builds: program
	@$(BUILD_DEBUG) --product bored
	Scripts/checks/compare-builds.sh .build/dev/debug/bored $(BORED)

# ci-lint, ci-arm64, ci-gpu, ci-tests and labs also run alone. The first three use the core that the
# build often leaves idle. They can be starved for minutes, so they must have no timeout.
ci: deps
	$(MAKE) -j 2 build-tests ci-idle-checks
	$(MAKE) ci-tests
	$(MAKE) -o program labs
ci-idle-checks: python
	nice -n 19 chrt --idle 0 $(MAKE) ci-lint ci-arm64 ci-gpu

ci-lint: lint python
	Scripts/checks/check-python.sh
	python3 -B Tests/Scripts/test_skips.py
	python3 -B Tests/Scripts/test_transcripts.py

ci-arm64:
	Scripts/checks/fail-on-skip.sh Scripts/checks/check-arm64.sh

ci-gpu:
	Scripts/checks/fail-on-skip.sh python3 -B Scripts/checks/check-gpu-kernels.py

ci-tests: python build-tests reference-models jobs
	$(MAKE) -j 2 ci-tidy $(if $(FIXED_REFERENCE),ci-reference)
	$(MAKE) test RELEASE=1
	python3 -B Tests/Scripts/test_run_labs.py
ci-tidy:
	$(BIN)/bored-tidy --objects $(BIN) --binary $(BIN)/bored
ci-reference:
	BORED_REFERENCE=$(FIXED_REFERENCE) $(MAKE) -o build-tests test-reference

# Scripts/labs.toml lists them. Their logs stay in .build/lab-logs.
labs: python program jobs reference-models
	$(SWIFT_ENV) Scripts/checks/run-labs.py $(BORED) $(LAB)

# `swift package clean` would empty .build, which also holds the key that signs releases.
clean:
	rm -rf $(addprefix .build/,dev *-linux-gnu debug release *.yaml build.db portable/*/swift)

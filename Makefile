# What people and machines run here. Everything is built in release mode, once: the tests, the
# purity check and the programs come from the same objects.
SWIFT ?= swift
MODE = -c release --explicit-target-dependency-import-check error
BIN = $(shell $(SWIFT) build -c release --show-bin-path)
SOURCES = Package.swift Sources Tests

.PHONY: help deps build build-tests test demo program install install-files install-services
.PHONY: uninstall python package bench fuzz lint format tidy docs containers ci clean

help:
	@echo "make demo     set up, build, and see a mesh answer"
	@echo "make test     set up, build, and run every test"
	@echo "make install  the program, its manual page and completions, below PREFIX=/usr/local"
	@echo "make package  a .deb for this distribution, in PACKAGES=.build/packages"
	@echo "make ci       lint, tidy, import check, tests, purity, documents: what .ci/run runs"
	@echo "also          deps build install-services uninstall bench fuzz lint format tidy docs"
	@echo "              containers clean"

deps:
	@Scripts/deps.sh

build: deps
	$(SWIFT) build $(MODE)

build-tests: deps
	$(SWIFT) build $(MODE) --build-tests

test: build-tests
	$(SWIFT) test -c release --skip-build --disable-xctest --quiet

demo: deps
	$(SWIFT) build -c release --product bored
	$(BIN)/bored demo

# The Swift runtime goes into the binary, so that no toolchain is needed to run it; the libraries of
# `make deps` stay shared. BORED names a program that is built already. DESTDIR is for packagers.
PREFIX ?= /usr/local
UNITS ?= $(PREFIX)/lib/systemd/system
ZSH_COMPLETIONS ?= $(PREFIX)/share/zsh/site-functions
ifeq ($(PREFIX),/usr/local)
# Below it fish looks only where XDG_DATA_DIRS says so, which a login over ssh does not set.
FISH_COMPLETIONS ?= /etc/fish/completions
else
FISH_COMPLETIONS ?= $(PREFIX)/share/fish/vendor_completions.d
endif
PACKAGES ?= .build/packages
STATIC = -c release --static-swift-stdlib --scratch-path .build/static-runtime
ROOT = $(DESTDIR)$(PREFIX)
MANUAL = $(ROOT)/share/man/man1
COMPLETIONS = $(ROOT)/share/bash-completion/completions/bored \
	$(DESTDIR)$(ZSH_COMPLETIONS)/_bored $(DESTDIR)$(FISH_COMPLETIONS)/bored.fish
SERVICES = $(DESTDIR)$(UNITS)/bored-node.service $(DESTDIR)$(UNITS)/bored-serve.service \
	$(ROOT)/lib/sysusers.d/bored.conf

ifndef BORED
BORED = .build/static-runtime/release/bored
program: deps
	$(SWIFT) build $(STATIC) --product bored
else
program:
endif

install: program install-files

# Says who may write where it is installed. Building is for everybody, and never needs sudo.
ALLOWED = @folder=$(ROOT); until [ -e "$$folder" ]; do folder=$$(dirname "$$folder"); done; \
	[ -w "$$folder" ] && { [ ! -e $(ROOT)/bin ] || [ -w $(ROOT)/bin ]; } \
		|| { echo "$(ROOT) is not yours to write. Type: sudo make $@ PREFIX=$(PREFIX)"; exit 1; }

# The texts come from the program itself.
install-files:
	$(ALLOWED)
	install -D -m 755 $(BORED) $(ROOT)/bin/bored
	install -d $(MANUAL) $(dir $(COMPLETIONS))
	$(BORED) help --manuals $(MANUAL)
	$(BORED) help --completions bash > $(word 1,$(COMPLETIONS))
	$(BORED) help --completions zsh > $(word 2,$(COMPLETIONS))
	$(BORED) help --completions fish > $(word 3,$(COMPLETIONS))

# For systemd, after `make install`. Settings that are there already stay as they are.
install-services:
	$(ALLOWED)
	install -d $(dir $(SERVICES)) $(DESTDIR)/etc/bored
	install -m 644 Packaging/systemd/sysusers.conf $(ROOT)/lib/sysusers.d/bored.conf
	for name in node serve; do \
		sed 's|/usr/bin/bored|$(PREFIX)/bin/bored|' Packaging/systemd/bored-$$name.service \
			> $(DESTDIR)$(UNITS)/bored-$$name.service || exit 1; \
		[ -e $(DESTDIR)/etc/bored/$$name.env ] \
			|| install -m 644 Packaging/config/$$name.env $(DESTDIR)/etc/bored || exit 1; \
	done
	chmod o= $(DESTDIR)/etc/bored/serve.env
	@echo "sudo sh -c 'systemd-sysusers && systemctl enable --now bored-node bored-serve'" \
		"  starts them"

# Keys, models and settings stay. Services end first, and their links go with them.
uninstall:
	$(ALLOWED)
	if [ -z "$(DESTDIR)" ] && [ -e $(UNITS)/bored-node.service ]; then \
		[ ! -d /run/systemd/system ] || systemctl stop bored-serve bored-node || exit 1; \
		systemctl disable bored-serve bored-node || exit 1; \
	fi
	rm -f $(ROOT)/bin/bored $(MANUAL)/bored.1 $(MANUAL)/bored-*.1 $(COMPLETIONS) $(SERVICES)
	[ -n "$(DESTDIR)" ] || [ ! -d /run/systemd/system ] || systemctl daemon-reload
	@[ -n "$(DESTDIR)" ] || [ ! -d /var/lib/bored ] \
		|| echo "Keys, models and settings stay in /var/lib/bored and /etc/bored."

package: program
	Packaging/deb.sh $(BORED) $(PACKAGES)

bench: build
	$(BIN)/bored-bench

fuzz: build
	$(BIN)/bored-bench fuzz 1000000

lint:
	$(SWIFT) format lint --strict --recursive $(SOURCES)

format:
	$(SWIFT) format --in-place --recursive $(SOURCES)

tidy: build-tests
	$(BIN)/bored-tidy --objects $(BIN)

docs: build-tests
	$(BIN)/bored-tidy --binary $(BIN)/bored

containers:
	Scripts/test-containers.sh

# The checkers of Python, and the clients that tests ask the server with.
python:
	@Scripts/python.sh

ci: lint python build-tests
	Scripts/check-python.sh
	$(BIN)/bored-tidy --objects $(BIN) --binary $(BIN)/bored
	$(MAKE) test
	Scripts/measure-links.py $(BIN)/bored short
	Scripts/check-arm64.sh

clean:
	$(SWIFT) package clean

# The Debian and the RPM package, for nfpm. build.sh sets the variables.
name: raftlock
arch: ${ARCH}
version: ${VERSION}
section: admin
maintainer: The RaftLock authors <authors@raftlock.invalid>
homepage: https://github.com/raftlock/raftlock
license: MIT
description: |
  distributed lock service
  One agent runs on every host, and programs ask the agent of their own host for
  a lock: from Go, Python, a shell or curl. The package has the agent
  raftlock-sidecar and the CLI raftlock.

# The scripts make the user with systemd-sysusers.
depends: [systemd]

contents:
  # What deploy/install.sh installs.
  - src: ${TREE}/usr/
    dst: /usr
    expand: true
  # Debian's zsh looks for completions here.
  - src: ${TREE}/usr/share/zsh/site-functions/_raftlock
    dst: /usr/share/zsh/vendor-completions/_raftlock
    expand: true
    packager: deb
  - src: ${CHANGES}
    dst: /usr/share/doc/raftlock/changelog.gz
    expand: true
    packager: deb
  # As a configuration file, it also stays after a rollback to a package that lacks it.
  - src: deploy/release/needrestart.conf
    dst: /etc/needrestart/conf.d/raftlock.conf
    type: config
    file_info: {mode: 0644}
    packager: deb
  # Directories that belong to the package, so that they are removed with it.
  - dst: /etc/raftlock
    type: dir
  - dst: /usr/share/doc/raftlock
    type: dir

scripts:
  postinstall: deploy/release/postinstall.sh
  preremove: deploy/release/preremove.sh
  postremove: deploy/release/postremove.sh

rpm:
  summary: Distributed lock service
  buildhost: localhost # otherwise it is the name of this host, and the bytes differ

# nFPM configuration for the deb and rpm packages. scripts/packages sets the variables.
name: gitswarm
arch: ${GOARCH}
version: ${VERSION}
version_schema: none
section: admin
priority: optional
maintainer: gitswarm contributors
homepage: https://github.com/gitswarm/gitswarm
license: Apache-2.0
description: |-
  Deploy Compose stacks from a git repository to a cluster
  gitswarm is a Docker Swarm-style orchestrator with a built-in GitOps reconciler.
  Each push is deployed as a rolling update and rolled back if it fails.

contents:
  - {src: "${STAGE}/bin/gitswarm", dst: /usr/bin/gitswarm, expand: true}
  - {src: "${STAGE}/bin/gitswarm-shim", dst: /usr/bin/gitswarm-shim, expand: true}
  - {src: "${STAGE}/bin/gitswarm-client", dst: /usr/bin/gitswarm-client, expand: true}
  - {src: "${STAGE}/bin/gitswarm-builder", dst: /usr/bin/gitswarm-builder, expand: true}
  - {src: "${STAGE}/gitswarm.service", dst: /usr/lib/systemd/system/gitswarm.service, expand: true}
  - {src: "${STAGE}/pages/man1/*", dst: /usr/share/man/man1/, expand: true}
  - {src: "${STAGE}/pages/gitswarm.bash", dst: /usr/share/bash-completion/completions/gitswarm, expand: true}
  - {src: "${STAGE}/pages/_gitswarm", dst: /usr/share/zsh/vendor-completions/_gitswarm, expand: true, packager: deb}
  - {src: "${STAGE}/pages/_gitswarm", dst: /usr/share/zsh/site-functions/_gitswarm, expand: true, packager: rpm}
  - {src: "${STAGE}/pages/gitswarm.fish", dst: /usr/share/fish/vendor_completions.d/gitswarm.fish, expand: true}
  - {src: "docs/schemas/*.json", dst: /usr/share/gitswarm/schemas/}
  # postinst copies it to /etc/gitswarm
  - {src: packaging/daemon.yaml, dst: /usr/share/gitswarm/daemon.yaml, packager: deb}
  - {src: packaging/daemon.yaml, dst: /etc/gitswarm/daemon.yaml, type: "config|noreplace", packager: rpm}
  # The file's former name. An upgrade would rename it to .rpmsave if the package no longer owned it.
  - {dst: /etc/gitswarm/gitswarm.yaml, type: ghost, packager: rpm}
  - {src: packaging/deb/copyright, dst: /usr/share/doc/gitswarm/copyright, packager: deb}
  - {src: "${STAGE}/LICENSES.modules.gz", dst: /usr/share/doc/gitswarm/LICENSES.modules.gz, expand: true, packager: deb}
  - {src: LICENSE, dst: /usr/share/licenses/gitswarm/LICENSE, type: license, packager: rpm}
  - {src: "${STAGE}/LICENSES.modules.gz", dst: /usr/share/licenses/gitswarm/LICENSES.modules.gz, expand: true, type: license, packager: rpm}
  # needrestart restarts services whose binary was replaced. Opt out, because
  # gitswarm cluster upgrade restarts the daemons one node at a time.
  - {src: packaging/deb/needrestart.conf, dst: /etc/needrestart/conf.d/gitswarm.conf, type: config, packager: deb}

overrides:
  deb:
    depends: ["crun | runc", nftables, iproute2, e2fsprogs, ca-certificates, passwd, "debconf (>= 0.5) | debconf-2.0"]
    scripts:
      preinstall: packaging/deb/preinst
      postinstall: packaging/deb/postinst
      preremove: packaging/deb/prerm
      postremove: packaging/deb/postrm
  rpm:
    # The package is iproute on Fedora and iproute2 on openSUSE.
    depends: ["(crun or runc)", nftables, "(iproute or iproute2)", e2fsprogs, ca-certificates]
    recommends: ["(shadow-utils or shadow)"] # groupadd
    scripts:
      postinstall: packaging/rpm/post
      preremove: packaging/rpm/preun
      postremove: packaging/rpm/postun

deb:
  compression: gzip
  scripts:
    templates: packaging/deb/templates
rpm:
  compression: gzip
  summary: Deploy Compose stacks from a git repository to a cluster
  buildhost: localhost

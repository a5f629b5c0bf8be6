package lab

import (
	"context"

	v1 "github.com/google/go-containerregistry/pkg/v1"
)

// phpSetup does what the maintainer scripts of PHP's packages would do. Some extensions must load before the others.
const phpSetup = `ln -s /usr/bin/php8* /usr/bin/php
install -d -o 33 -g 33 /var/lib/wordpress/wp-content/uploads /var/lib/mediawiki/images /var/lib/mediawiki/cache
mkdir -p /usr/local/etc/php/conf.d
for sapi in /etc/php/*/apache2 /etc/php/*/cli; do
	cp /usr/lib/php/*/php.ini-production $sapi/php.ini
	cp /usr/share/php8*/*/*.ini $sapi/conf.d/
	for first in mysqlnd pdo xml; do mv $sapi/conf.d/$first.ini $sapi/conf.d/10-$first.ini; done
done
ln -s /usr/lib/apache2/modules/libphp8* /usr/lib/apache2/modules/libphp.so
ln -s /var/lib/wordpress/wp-content/uploads /usr/share/wordpress/wp-content/uploads
ln -sfn /usr/share/wordpress/wp-content/themes/twentytwentyone /var/lib/wordpress/wp-content/themes/twentytwentyone`

// webApplicationImages returns third-party applications and their database. Each takes the variables of its
// official image. The PHP applications share a layer, which halves the time to build and pull them.
func webApplicationImages() []image {
	php := func(name, root, uploads string) image {
		return image{
			name:     name,
			packages: []string{"libapache2-mod-php", "apache2", "php-mysql", "php-pgsql", "wordpress", "wordpress-theme-twentytwentyone", "mediawiki"},
			setup:    phpSetup,
			files:    map[string]string{"etc/apache2/apache2.conf": "apache2.conf", "etc/wordpress/config-default.php": "wp-config.php"},
			config: v1.Config{
				Env:          []string{searchPath, "DOCUMENT_ROOT=" + root, "PHP_INI_SCAN_DIR=:/usr/local/etc/php/conf.d"},
				Cmd:          []string{"apache2", "-DFOREGROUND"},
				WorkingDir:   root,
				Volumes:      map[string]struct{}{uploads: {}},
				ExposedPorts: map[string]struct{}{"80/tcp": {}},
				StopSignal:   "SIGWINCH",
			},
		}
	}
	wordpress := php("wordpress", "/usr/share/wordpress", "/var/lib/wordpress/wp-content/uploads")
	return []image{wordpress, php("mediawiki", "/var/lib/mediawiki", "/var/lib/mediawiki/images"), {
		name:     "gitea",
		packages: []string{"git"},
		conda:    []string{"gitea", "gitea"},
		setup:    "install -d -o 999 -g 999 /var/lib/gitea",
		files:    map[string]string{"usr/local/bin/start": "gitea-start"},
		user:     "git",
		config: v1.Config{
			Env:          []string{searchPath, "USER=git", "HOME=/var/lib/gitea", "GITEA_WORK_DIR=/var/lib/gitea"},
			Entrypoint:   []string{"start"},
			Cmd:          []string{"gitea", "web"},
			User:         "git",
			ExposedPorts: map[string]struct{}{"3000/tcp": {}},
		},
	}, mariadbImage()}
}

func mariadbImage() image {
	return image{
		name:     "mariadb",
		packages: []string{"mariadb-server", "grep", "findutils", "hostname"},
		setup:    "install -d -o 999 -g 999 /var/lib/mysql /run/mysqld",
		files:    map[string]string{"usr/local/bin/start": "mariadb-start"},
		user:     "mysql",
		config: v1.Config{
			Env:          []string{searchPath},
			Entrypoint:   []string{"start"},
			Cmd:          []string{"mariadbd"},
			Volumes:      map[string]struct{}{"/var/lib/mysql": {}},
			ExposedPorts: map[string]struct{}{"3306/tcp": {}},
		},
	}
}

// PushWebApplications pushes wordpress, mediawiki, gitea and mariadb with the tag "debian". Gitea must have been
// installed with `scripts/databases gitea`.
func (c *Cluster) PushWebApplications(ctx context.Context) error {
	for _, application := range webApplicationImages() {
		if err := application.push(ctx, c.Registry, c.pusher); err != nil {
			return err
		}
	}
	return nil
}

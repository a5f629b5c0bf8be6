package main

import (
	"embed"
	"fmt"
	"io/fs"
	"strings"
	"text/template"
)

// django holds a Django application as production runs it, and the template of its Compose file.
//
//go:embed all:django
var django embed.FS

// The domains of the customers' addresses, before and after django/release/mask.sql.
const (
	realDomain   = "@customers.example"
	maskedDomain = "@masked.example"
)

// A database is a server that the application runs on, in a stack of its own.
type database struct {
	Stack, Type, Engine, HealthCheck string // for the template

	client  string // a shell command that runs the SQL on its standard input
	numbers string // a table of the numbers from 1 to %d, in the column seq
}

var (
	postgres = database{
		Stack: "store", Type: "postgres", Engine: "postgresql", HealthCheck: "[CMD, pg_isready, -h, 127.0.0.1]",
		client: "psql -qAt -v ON_ERROR_STOP=1 -U store", numbers: "generate_series(1, %d) AS seq",
	}
	mariadb = database{
		Stack: "outlet", Type: "mariadb", Engine: "mysql", HealthCheck: `[CMD, busybox, nc, 127.0.0.1, "3306", -e, "true"]`,
		client: `mariadb -N -p"$MARIADB_ROOT_PASSWORD" store`, numbers: "seq_1_to_%d",
	}
)

func (d database) host() string { return d.Stack + ".example.org" }

// files returns the files of the stack.
func (d database) files() (map[string]string, error) {
	var compose strings.Builder
	if err := template.Must(template.ParseFS(django, "django/compose.yaml.tmpl")).Execute(&compose, d); err != nil {
		return nil, err
	}
	files := map[string]string{d.Stack + "/compose.yaml": compose.String()}
	return files, fs.WalkDir(django, "django/release", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := django.ReadFile(path)
		files[d.Stack+strings.TrimPrefix(path, "django/release")] = string(text)
		return err
	})
}

// fill returns the SQL that adds about so many megabytes of orders. Two customers have the same address.
func (d database) fill(megabytes int) string {
	const customers, ordersPerMegabyte = 10_000, 2050
	return fmt.Sprintf(`INSERT INTO store_customer (id, email) SELECT seq, concat('customer', seq %% (%[1]d - 1), '%[2]s') FROM %[3]s;
INSERT INTO store_order (customer_id, quantity, coupon, note) SELECT 1 + seq %% %[1]d, 1 + seq %% 5, 'SPRING', repeat(md5(concat(seq)), 12) FROM %[4]s;
`, customers, realDomain, fmt.Sprintf(d.numbers, customers), fmt.Sprintf(d.numbers, megabytes*ordersPerMegabyte))
}

// A migration is a change of the application's models.
type migration struct {
	branch, title string
	before, after string // in models.py
	operation     string
}

var (
	addColumn = migration{
		branch: "nickname", title: "Let customers choose a nickname",
		before:    "    email = models.EmailField()\n",
		after:     "    email = models.EmailField()\n    nickname = models.TextField(null=True)\n",
		operation: `AddField("Customer", "nickname", models.TextField(null=True))`,
	}
	uniqueIndex = migration{
		branch: "unique", title: "Allow one account per address",
		before: "EmailField()", after: "EmailField(unique=True)",
		operation: `AlterField("Customer", "email", models.EmailField(max_length=254, unique=True))`,
	}
	widenColumn = migration{
		branch: "bulk", title: "Allow very large orders",
		before: "IntegerField()", after: "BigIntegerField()",
		operation: `AlterField("Order", "quantity", models.BigIntegerField())`,
	}
	dropColumn = migration{
		branch: "coupons", title: "Remove coupons",
		before:    "    coupon = models.CharField(max_length=20)\n",
		operation: `RemoveField("Order", "coupon")`,
	}
)

// pullRequest returns the pull request that makes the change in a database's stack.
func (m migration) pullRequest(d database) (pullRequest, error) {
	files, err := d.files()
	app := d.Stack + "/app/store/"
	return pullRequest{branch: d.Stack + "-" + m.branch, title: m.title, files: map[string]string{
		app + "models.py": strings.Replace(files[app+"models.py"], m.before, m.after, 1),
		app + "migrations/0002_" + m.branch + ".py": `from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("store", "0001_initial")]
    operations = [migrations.` + m.operation + "]\n",
	}}, err
}

//go:build data

package dbdump_test

import (
	"testing"

	"github.com/gitswarm/gitswarm/manager/internal/dbdump"
)

func TestFindEmptyNamesADatabaseUntilItHasATable(t *testing.T) {
	for _, r := range []refresh{postgresRefresh(servers["postgres"]), mysqlRefresh(servers["mariadb"])} {
		c := newContainer(t, r.staging, newPassword)
		for _, want := range []string{"shop_staging\n", ""} {
			if got, err := c.exec(nil, dbdump.FindEmpty(c.kind)...); err != nil || string(got) != want {
				t.Errorf("%s: got %q and error %v, want %q", c.kind, got, err, want)
			}
			c.client("CREATE TABLE IF NOT EXISTS item (id int);")
		}
	}
}

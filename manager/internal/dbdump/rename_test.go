package dbdump

import (
	"os/exec"
	"strings"
	"testing"
)

// In each text, § stands for a name that must change, and a double quote for a backquote.
func TestMySQLRenameChangesOnlyNames(t *testing.T) {
	for name, text := range map[string]string{
		"database": `CREATE DATABASE /*!32312 IF NOT EXISTS*/ § /*!40100 DEFAULT CHARACTER SET utf8mb4 */;` + "\nUSE §;",
		"rows":     "INSERT INTO \"t\" VALUES\n('shop.item;',1),\n('USE \"shop\";',2);\nUSE §;",
		"view":     "/*!50001 CREATE ALGORITHM=UNDEFINED */\n/*!50013 DEFINER=§@\"%\" SQL SECURITY DEFINER */\n/*!50001 VIEW \"v\" AS select §.\"t\".\"n\" from §.\"t\" */;",
		"alias":    `CREATE VIEW v AS SELECT shop.id, §.f(shop.id) FROM §.item shop, §.log JOIN §.t ON shop.id = t.id;`,
		"routine": "DELIMITER ;;\nCREATE DEFINER=§@\"%\" PROCEDURE p() BEGIN\n-- shop.item isn't\nINSERT INTO §.log /* shop.log */ VALUES ('a;;\n" +
			"shop.item\\' shop.item', @shop.x, other.shop.id);\nEND ;;\nDELIMITER ;",
	} {
		text = strings.ReplaceAll(text, `"`, "`") + "\n"
		cmd := exec.CommandContext(t.Context(), "awk", mysqlRename)
		cmd.Env = []string{"OLD_DATABASE=shop", "NEW_DATABASE=new", "OLD_USER=shop", "NEW_USER=new"}
		cmd.Stdin = strings.NewReader(strings.ReplaceAll(text, "§", "`shop`"))
		if got, err := cmd.CombinedOutput(); err != nil || string(got) != strings.ReplaceAll(text, "§", "`new`") {
			t.Errorf("%s: got error %v and\n%s", name, err, got)
		}
	}
}

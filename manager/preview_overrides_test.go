package manager

import (
	"encoding/binary"
	"testing"
	"unicode/utf16"

	"github.com/gitswarm/gitswarm/internal/control"
)

func TestOverrideFileInUTF16FindsItsFilesAndVariables(t *testing.T) {
	const override = "\ufeffservices: {web: {env_file: prüfung.env, environment: {URL: '${GITSWARM_PREVIEW_URL:?}'}}}\r\n"
	encoded, err := binary.Append(nil, binary.LittleEndian, utf16.Encode([]rune(override)))
	must(t, err)
	s := newPreviewSite(t, fileSet{"shop/compose.yaml": web("1", routed("shop.test"))}, "shop")
	s.head = s.pullRequest("older", fileSet{"shop/compose.yaml": web("2", routed("shop.test"))})
	s.push(fileSet{"shop/compose.yaml": web("3", routed("shop.test")), "shop/preview.yaml": string(encoded), "shop/prüfung.env": "PAY=test\n"})
	s.waitForImage("shop", "3")
	s.deploy(nil, control.PreviewOrder{}, "shop")
	s.wantEnv("pr-1-shop", "web", fileSet{"PAY": "test", "URL": "https://pr-1.shop.test"})
}

package backuptarget

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/cli"
)

func TestCredentialsComeFromOneSource(t *testing.T) {
	for _, test := range []struct{ file, env, input, want string }{
		{"", "from-env", "AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=hidden", "from-env env-secret"},
		{"-", "from-env", "export AWS_ACCESS_KEY_ID='id'\r\nexport AWS_SECRET_ACCESS_KEY=\"hidden/+==\"\r\n", "id hidden/+=="},
		{"", "", "[default]\naws_access_key_id = id\naws_secret_access_key = hidden\n", "id hidden"},
		{"", "", "\ufeff# backups\nAWS_ACCESS_KEY_ID=id # user\nAWS_SECRET_ACCESS_KEY='hid #den'\t# rotated\n\n", "id hid #den"},
		{"", "", "aws_access_key_id=id ; user\naws_secret_access_key=hid#den", "id hid#den"},
		{"", "", "\xff\xfe" + strings.Join(strings.Split("AWS_ACCESS_KEY_ID=id\r\nAWS_SECRET_ACCESS_KEY=hidden", ""), "\x00") + "\x00", "id hidden"},
		{"-", "from-env", "AWS_ACCESS_KEY_ID=id", "standard input does not set AWS_SECRET_ACCESS_KEY"},
		{"", "", "hidden", "no S3 credentials"},
		{"", "", "[a]\naws_access_key_id=1\naws_secret_access_key=hidden\n[b]\naws_access_key_id=2\n", "standard input:5: the file has several access keys"},
		{"", "", "AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=hidden\nAWS_SESSION_TOKEN=hidden", "temporary credentials"},
	} {
		t.Setenv(accessKeyVariable, test.env)
		t.Setenv(secretKeyVariable, "env-secret")
		t.Setenv(tokenVariable, "")
		access, err := (&BucketFlags{credentialsFile: test.file}).Access(&cli.App{Stdin: strings.NewReader(test.input)})
		if err == nil && access.AccessKey+" "+access.SecretKey != test.want || err != nil && (!strings.Contains(err.Error(), test.want) || strings.Contains(err.Error(), "hidden")) {
			t.Errorf("input %q: got %+v, %v; want %q", test.input, access, err, test.want)
		}
	}
}

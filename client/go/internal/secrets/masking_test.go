package secrets

import (
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// serverCases returns the two lists of strings in a test of the server's masking: the secrets, and the others.
func serverCases(t *testing.T, test string) (secret, harmless []string) {
	source, err := os.ReadFile("../../../../proto/src/model/secrets.rs")
	if err != nil {
		t.Fatal(err)
	}
	_, body, _ := strings.Cut(string(source), "fn "+test+"()")
	lists := regexp.MustCompile(`(?s) in \[\n(.*?)\n +\] \{`).FindAllStringSubmatch(body, 2)
	if len(lists) != 2 {
		t.Fatalf("the server has no test %s with two lists", test)
	}

	parse := func(list string) (cases []string) {
		for line := range strings.Lines(list) {
			literal := strings.TrimSuffix(strings.TrimSpace(line), ",")
			if raw, isRaw := strings.CutPrefix(literal, `r#"`); isRaw {
				literal = strconv.Quote(strings.TrimSuffix(raw, `"#`))
			}
			text, err := strconv.Unquote(literal)
			if err != nil {
				t.Fatalf("%s: %v", literal, err)
			}
			cases = append(cases, text)
		}
		return cases
	}
	return parse(lists[0][1]), parse(lists[1][1])
}

func TestSecretsAreThoseOfTheServer(t *testing.T) {
	for test, isSecret := range map[string]func(string) bool{
		"secrets_are_detected_by_setting_name":  IsSecretName,
		"secrets_are_detected_by_value_pattern": IsSecretValue,
	} {
		secret, harmless := serverCases(t, test)
		for _, text := range secret {
			if !isSecret(text) {
				t.Errorf("%q is not recognized", text)
			}
		}
		for _, text := range harmless {
			if isSecret(text) {
				t.Errorf("%q is taken for a secret", text)
			}
		}
	}
}

func TestRedactMasksTheSecretAndWithholdsOtherCredentials(t *testing.T) {
	if got := Redact(`"hu\"sh" and hu"sh are weak`, `hu"sh`); got != `"******" and ****** are weak` {
		t.Error(got)
	}
	if got := Redact("cannot reach mysql://root:hush@db", ""); strings.Contains(got, "hush") {
		t.Error(got)
	}
}

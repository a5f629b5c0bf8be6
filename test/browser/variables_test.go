//go:build browser

package browser

import (
	"fmt"

	"github.com/chromedp/chromedp"
)

// typeIntoFocus fills the focused field once it matches selector.
func (v *visitor) typeIntoFocus(selector, text string) {
	v.Helper()
	v.wait(stepTimeout, fmt.Sprintf(`document.activeElement.matches(%q) && document.execCommand("insertText", false, %q)`, selector, text))
}

func (v *visitor) addVariable(name, value string) {
	v.Helper()
	v.click("Add variable")
	v.typeIntoFocus(".editor li:last-child input", name)
	v.do(chromedp.Focus(chromedp.CSS(".editor li:last-child textarea")))
	v.typeIntoFocus("textarea", value)
}

func testVariableEditor(v *visitor) {
	const posts = `performance.getEntriesByName(location.origin + "/v1/stacks/store/variables").length`
	v.wait(stepTimeout, "performance.clearResourceTimings() ?? true")
	v.click("Remove STRIPE_KEY")
	v.click("Change REGION")
	v.typeIntoFocus(`[aria-label="Value of REGION"]`, "us-east")
	v.addVariable("SMTP_PASSWORD", "correct horse")
	v.checkAccessibility("variable editor")
	v.screenshot("page-variables")

	v.addVariable(hostileText, "")
	v.addVariable("REGION", "again")
	v.click("Apply 5 changes")
	v.waitFor(".editor [role=alert]", "REGION is listed twice")
	v.do(chromedp.Click(chromedp.CSS(".editor li:last-child button")))
	v.click("Apply 4 changes")
	v.waitFor(".rows", hostileText)
	v.waitFor(".rows", "SMTP_PASSWORD")
	v.expectNone("variables", "main img, .editor li, [aria-label$=STRIPE_KEY]")
	v.wait(stepTimeout, posts+" === 1")
}

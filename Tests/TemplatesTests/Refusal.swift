import JSON
import Templates

/// The error from rendering a template, or nil if it renders.
func error(_ source: String, _ variables: JSONObject = JSONObject()) -> TemplateError? {
    do throws(TemplateError) {
        _ = try Template(source).render(variables)
        return nil
    } catch {
        return error
    }
}

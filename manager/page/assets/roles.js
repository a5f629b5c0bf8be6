const roles = ["viewer", "ci", "operator", "admin"];

/**
 * hasRole reports whether viewer has at least the given role. The API enforces this independently.
 * An operator who is limited to an environment has that role only for actions on stacks.
 * @param {API.Viewer | null} viewer @param {string} role @param {boolean} [onStack]
 */
export const hasRole = (viewer, role, onStack = false) => roles.indexOf(viewer?.role ?? "") >= roles.indexOf(role) && (!viewer?.source || role === "ci" || onStack);

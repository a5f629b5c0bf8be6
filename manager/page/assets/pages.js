// The registry of pages and stack tabs. Each module is loaded on first use, after its stylesheet (style).

// A page with a link appears in the navigation, under its group. The groups that path captures are passed
// to the component as names. parent is the link to highlight for a page that has none.
export const pages = [
  { path: /^$/, at: "", link: "Stacks", group: "Deploy", load: () => import("./overview.js"), component: "Overview" },
  { path: /^stacks\/([^/]+)(?:\/(\w+))?(?:\/(.+))?$/, parent: "Stacks", load: () => import("./stack.js"), component: "Stack" },
  { path: /^previews$/, at: "previews", link: "Previews", group: "Deploy", load: () => import("./previews.js"), component: "Previews" },
  { path: /^plan$/, at: "plan", link: "Plan", group: "Deploy", load: () => import("./plan.js"), component: "Plan" },

  { path: /^routes$/, at: "routes", link: "Domains", group: "Operate", load: () => import("./routes.js"), component: "Routes" },

  { path: /^machines$/, at: "machines", link: "Nodes", group: "Cluster", load: () => import("./machine.js"), component: "NodesPage" },
  { path: /^machines\/([^/]+)$/, parent: "Nodes", load: () => import("./machine.js"), component: "NodePage" },
];

// A tab's component receives { stack, argument, changed }. argument is the rest of the path.
export const stackTabs = [
  { at: "", name: "Resources", load: () => import("./resources.js"), component: "Resources" },
  { at: "logs", name: "Logs", load: () => import("./logs.js"), component: "Logs" },
  { at: "usage", name: "Metrics", load: () => import("./usage.js"), component: "Usage" },
  { at: "builds", name: "Builds", load: () => import("./builds.js"), component: "Builds", shown: (stack) => stack.builds },
  { at: "history", name: "History", load: () => import("./history.js"), component: "History" },
  { at: "changes", name: "Changes", load: () => import("./plan.js"), component: "Changes", shown: (stack) => stack.head !== stack.running },
];

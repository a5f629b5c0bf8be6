// @ts-nocheck
// Pages and stack tabs. Each is loaded on first use, after its style.
const style = "list-page.css";

// A page with a link appears in the navigation, under its group. The groups that path captures are passed
// to the component as names. parent is the link to highlight for a page that has none.
export const pages = [
  { path: /^$/, at: "", link: "Stacks", group: "Deploy", load: () => import("./overview.js"), component: "Overview" },
  { path: /^stacks\/([^/]+)(?:\/(\w+))?(?:\/(.+))?$/, parent: "Stacks", load: () => import("./stack.js"), component: "Stack" },
  { path: /^changes\/([^/]+)$/, parent: "Stacks", load: () => import("./change.js"), component: "ChangePage", style },
  { path: /^previews$/, at: "previews", link: "Previews", group: "Deploy", load: () => import("./previews.js"), component: "Previews" },
  { path: /^previews\/open\?/, parent: "Previews", load: () => import("./open-preview.js"), component: "OpenPreview" },
  { path: /^plan(?:\/(.+))?$/, at: "plan", link: "Plan", group: "Deploy", load: () => import("./plan.js"), component: "Plan" },
  { path: /^builds(?:\/(.+))?$/, at: "builds", link: "Builds", group: "Deploy", load: () => import("./builds.js"), component: "BuildsPage", style },
  { path: /^images$/, at: "images", link: "Image updates", group: "Deploy", load: () => import("./images.js"), component: "ImagesPage", style },

  { path: /^routes$/, at: "routes", link: "Domains", group: "Operate", load: () => import("./routes.js"), component: "Routes" },
  { path: /^volumes(?:\/(.+))?$/, at: "volumes", link: "Volumes", group: "Operate", load: () => import("./volumes-page.js"), component: "VolumesPage", style },
  { path: /^cron(?:\/(.+))?$/, at: "cron", link: "Cron jobs", group: "Operate", load: () => import("./cron.js"), component: "CronPage", style },
  { path: /^variables(?:\/(.+))?$/, at: "variables", link: "Variables", group: "Operate", load: () => import("./variables.js"), component: "VariablesPage", style },
  { path: /^terminal(?:\/(.+))?$/, at: "terminal", link: "Terminal", group: "Operate", load: () => import("./terminal.js"), component: "TerminalPage", style, role: "operator" },

  { path: /^machines$/, at: "machines", link: "Nodes", group: "Cluster", load: () => import("./machine.js"), component: "NodesPage" },
  { path: /^machines\/([^/]+)(?:\/(.+))?$/, parent: "Nodes", load: () => import("./machine.js"), component: "NodePage" },
  { path: /^sources$/, at: "sources", link: "Sources", group: "Cluster", load: () => import("./sources.js"), component: "SourcesPage", style },
  { path: /^events$/, at: "events", link: "Events", group: "Cluster", load: () => import("./events.js"), component: "EventsPage", style },
];

// A tab's component receives { stack, argument, changed }. argument is the rest of the path.
export const stackTabs = [
  { at: "", name: "Resources", load: () => import("./resources.js"), component: "Resources" },
  { at: "logs", name: "Logs", load: () => import("./logs.js"), component: "Logs" },
  { at: "usage", name: "Metrics", load: () => import("./usage.js"), component: "Usage" },
  { at: "variables", name: "Variables", load: () => import("./variables.js"), component: "StackVariables", style, shown: (stack) => !stack.preview },
  { at: "volumes", name: "Volumes", load: () => import("./volumes.js"), component: "StackVolumes", style },
  { at: "cron", name: "Cron jobs", load: () => import("./cron.js"), component: "StackJobs", style, shown: (stack) => stack.services.some((service) => service.starts) },
  { at: "builds", name: "Builds", load: () => import("./builds.js"), component: "Builds", style, shown: (stack) => stack.builds },
  { at: "keys", name: "Keys", load: () => import("./keys.js"), component: "Keys", style, shown: (stack) => stack.kv },
  { at: "history", name: "History", load: () => import("./history.js"), component: "History" },
  { at: "changes", name: "Changes", load: () => import("./plan.js"), component: "Changes", shown: (stack) => stack.head !== stack.running },
];

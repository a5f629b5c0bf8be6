// The first tab of a stack.
export { Replicas as Resources } from "./replicas.js";

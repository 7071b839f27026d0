/** The absolute path of the agent, raftlock-sidecar. */
export const sidecar: string;
/** The absolute path of the command raftlock. */
export const cli: string;

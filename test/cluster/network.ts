// A network between the nodes of a test, in which each direction between two nodes can be cut.

/** Addresses of a node. */
export interface NodeAddress {
  /** Host and port that the node listens on. Clients can always reach it there. */
  readonly listen: string;
  /** URL under which the other nodes reach it. */
  readonly url: string;
  /** Command that runs a program where the node has this address. */
  readonly wrapper?: readonly string[];
}

export interface Network {
  /** Returns an address for one more node. */
  allocate(id: string): Promise<NodeAddress>;
  /** Holds back everything that `from` sends to `to`, without an error for either of them. */
  stop(from: string, to: string): void;
  /** Ends all cuts. */
  heal(): void;
  /** Removes the network. The nodes must have ended. */
  close(): Promise<void>;
}

/** Cuts one node off from the others, both ways. */
export function isolate(network: Network, id: string, others: readonly string[]): void {
  for (const other of others) {
    network.stop(id, other);
    network.stop(other, id);
  }
}

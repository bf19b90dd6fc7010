/**
 * Deficit round robin on two levels: users take turns, and within a user its connections do. Each turn adds the same credit, and a
 * request leaves when the credit covers its cost. So all get the same share of the cost, regardless of the number and size of their requests.
 */

/** The credit of one turn. */
export const turnCost = 8 * 1024;

export interface Ordered {
  /** Undefined for the replica itself, which takes turns like a user. */
  readonly user: string | undefined;
  readonly connection: object;
  readonly cost: number;
}

interface Member<Item> {
  readonly isEmpty: boolean;
  /** Returns the item that `take` would remove. */
  peek(): Item | undefined;
  take(): Item | undefined;
}

/** The requests of one user on one connection. */
export class Line<Item extends Ordered> implements Member<Item> {
  items: Item[] = [];
  isNewestFirst = false;

  get isEmpty(): boolean {
    return this.items.length === 0;
  }

  peek(): Item | undefined {
    return this.items.at(this.isNewestFirst ? -1 : 0);
  }

  take(): Item | undefined {
    return this.isNewestFirst ? this.items.pop() : this.items.shift();
  }
}

class Round<Key, Item extends Ordered, Child extends Member<Item>> implements Member<Item> {
  readonly members = new Map<Key, Child>();
  /** The first one has the turn. */
  #seats: { readonly key: Key; readonly member: Child; credit: number }[] = [];

  get isEmpty(): boolean {
    return this.members.size === 0;
  }

  join(key: Key, member: Child): Child {
    this.members.set(key, member);
    this.#seats.push({ key, member, credit: turnCost });
    return member;
  }

  peek(): Item | undefined {
    for (let seat = this.#seats[0]; seat !== undefined; seat = this.#seats[0]) {
      const item = seat.member.peek();
      if (item === undefined || item.cost <= seat.credit) return item;
      seat.credit += turnCost;
      this.#seats.shift();
      this.#seats.push(seat);
    }
    return undefined;
  }

  take(): Item | undefined {
    const item = this.peek();
    const seat = this.#seats[0];
    if (item === undefined || seat === undefined) return undefined;
    seat.credit -= item.cost;
    seat.member.take();
    if (seat.member.isEmpty) {
      this.members.delete(seat.key);
      this.#seats.shift();
    }
    return item;
  }

  removeEmpty(): void {
    for (const [key, member] of this.members) if (member.isEmpty) this.members.delete(key);
    this.#seats = this.#seats.filter(({ member }) => !member.isEmpty);
  }
}

export class FairOrder<Item extends Ordered> {
  readonly #users = new Round<string | undefined, Item, Round<object, Item, Line<Item>>>();

  add(item: Item): void {
    const user = this.#users.members.get(item.user) ?? this.#users.join(item.user, new Round());
    const line = user.members.get(item.connection) ?? user.join(item.connection, new Line());
    line.items.push(item);
  }

  peek(): Item | undefined {
    return this.#users.peek();
  }

  take(): Item | undefined {
    return this.#users.take();
  }

  /** @param visit may remove items from its line */
  forEachLine(visit: (line: Line<Item>) => void): void {
    for (const user of this.#users.members.values()) {
      for (const line of user.members.values()) visit(line);
      user.removeEmpty();
    }
    this.#users.removeEmpty();
  }
}

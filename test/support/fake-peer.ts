import type {
  Accept,
  AcceptReply,
  Decide,
  DecideReply,
  Learn,
  LearnReply,
  PaxosLink,
  Prepare,
  PrepareReply,
  ReachReply,
  Submit,
  SubmitReply,
} from '../../src/engines/paxos/messages.js';
import type { Envelope } from '../../src/replicated-log/header.js';
import type { TruncationWatermark } from '../../src/replicated-log/truncation-watermarks.js';
import type { Call } from '../../src/rpc/call.js';
import { headerBetween } from './registries.js';

interface Answers {
  prepare: (request: Prepare) => PrepareReply | 'silence' | 'lost' | Promise<PrepareReply>;
  accept: (request: Accept) => AcceptReply | 'silence' | 'lost';
  decide: (request: Decide) => DecideReply | 'silence' | 'lost';
  learn: (request: Learn) => LearnReply | 'silence' | 'lost';
  reach: () => ReachReply | 'silence' | 'lost' | Promise<ReachReply>;
  submit: (request: Submit) => SubmitReply | 'silence' | 'lost' | Promise<SubmitReply>;
}

/** A Paxos peer with configurable answers; by default it does not answer. Records all requests. */
export class FakePeer {
  readonly prepares: Prepare[] = [];
  readonly accepts: Accept[] = [];
  readonly decides: Decide[] = [];
  readonly learns: Learn[] = [];
  readonly reaches: undefined[] = [];
  readonly submits: Submit[] = [];
  readonly answers: Answers = {
    prepare: () => 'silence',
    accept: () => 'silence',
    decide: () => 'silence',
    learn: () => 'silence',
    reach: () => 'silence',
    submit: () => 'silence',
  };
  /** Watermarks in the header of every answer. */
  done: TruncationWatermark[] = [];
  learnedThrough: number | undefined;
  readonly link: PaxosLink;

  constructor(
    readonly id: number,
    to: number,
  ) {
    this.link = {
      prepare: this.#call(to, this.prepares, (request: Prepare) => this.answers.prepare(request)),
      accept: this.#call(to, this.accepts, (request: Accept) => this.answers.accept(request)),
      decide: this.#call(to, this.decides, (request: Decide) => this.answers.decide(request)),
      learn: this.#call(to, this.learns, (request: Learn) => this.answers.learn(request)),
      reach: this.#call(to, this.reaches, () => this.answers.reach()),
      submit: this.#call(to, this.submits, (request: Submit) => this.answers.submit(request)),
    };
  }

  #call<Request, Reply>(
    to: number,
    sent: Request[],
    answer: (request: Request) => Reply | 'silence' | 'lost' | Promise<Reply>,
  ): Call<Envelope<Request>, Envelope<Reply>> {
    return ({ body }) => {
      sent.push(body);
      const reply = answer(body);
      if (reply === 'lost') return Promise.reject(new Error('lost'));
      if (reply === 'silence') return new Promise(() => undefined);
      return Promise.resolve(reply).then((answered) => ({
        header: { ...headerBetween(this.id, to, this.done), decidedThrough: this.learnedThrough },
        body: answered,
      }));
    };
  }
}

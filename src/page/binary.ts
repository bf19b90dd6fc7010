import { z } from 'zod';

/** Checks a `Binary` of the protocol. */
export const binary = z
  .string()
  .refine((text) => !/[\u0100-\uffff]/.test(text), 'expected one character per byte');

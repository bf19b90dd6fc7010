/** Loaded into a process, which then believes that it runs in a small container. Nothing enforces the limit. */
import { containerBytes } from './draws.js';

process.constrainedMemory = () => containerBytes;

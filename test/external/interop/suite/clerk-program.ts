import { clerkVerbs, serveLines } from './clerk-verbs.js';

serveLines(clerkVerbs());

// /v1/session. The session itself is an HttpOnly cookie that scripts never see.

import { request } from './http';

const PATH = '/v1/session';
const timeoutMs = 15_000;

export interface Session {
  authentication: boolean;
  user: string | null;
  replica: number;
}

export async function readSession(): Promise<Session> {
  return JSON.parse(await request('GET', PATH, { timeoutMs })) as Session;
}

export async function logIn(user: string, password: string): Promise<Session> {
  return JSON.parse(await request('POST', PATH, { body: { user, password }, timeoutMs })) as Session;
}

export async function logOut(): Promise<void> {
  await request('DELETE', PATH, { timeoutMs });
}

/**
 * Every node.exe of an install under wine loads this first (windows-project.ts). It gives npm three
 * things that it has on Windows, but not under wine 8: git, junctions, and keep-alive for a socket
 * that still connects. Linux provides the first two, since wine can neither wait for its programs
 * nor make its links.
 */
import type { SpawnOptions } from 'node:child_process'
import type { PathLike, Stats } from 'node:fs'

const childProcess = require('node:child_process') as typeof import('node:child_process')
const fs = require('node:fs') as typeof import('node:fs')
const net = require('node:net') as typeof import('node:net')
const path = require('node:path') as typeof import('node:path')

/** Calls a function of FAVOURS in windows-project.ts. */
async function askLinux(favour: string, ...args: string[]): Promise<string> {
  const url = `${process.env.WAYMARK_LINUX_URL}/${favour}`
  const { request } = require('node:http') as typeof import('node:http')
  const { text } = require('node:stream/consumers') as typeof import('node:stream/consumers')
  return new Promise((resolve, reject) => {
    request(url, { method: 'POST', agent: false }, response => {
      const settle = response.statusCode === 200 ? resolve : (why: string) => reject(new Error(why))
      text(response).then(settle, reject)
    })
      .on('error', reject)
      .end(JSON.stringify(args))
  })
}

/** Wine follows a link of Linux, but calls it a directory. npm makes links only for packages. */
function targetOf(file: PathLike): string | undefined {
  const [folder, name] = [path.dirname(String(file)), path.basename(String(file))]
  if (path.basename(folder) !== 'node_modules' || !fs.existsSync(file)) return undefined
  const target = fs.realpathSync.native(file)
  return target === path.join(fs.realpathSync.native(folder), name) ? undefined : target
}

function withLinkType(file: PathLike, stats: Stats): Stats {
  if (stats?.isDirectory() && targetOf(file) !== undefined) {
    stats.mode ^= fs.constants.S_IFDIR ^ fs.constants.S_IFLNK
  }
  return stats
}

function addJunctions(): void {
  const { lstat, unlink } = fs
  const promised = { ...fs.promises }
  Object.assign(fs.promises, {
    symlink: (target: string, file: string) =>
      askLinux('link', path.resolve(file, '..', target), file),
    readlink: async (file: string) => targetOf(file) ?? promised.readlink(file),
    lstat: async (file: string) => withLinkType(file, await promised.lstat(file)),
  })
  // Node's rm() uses these two.
  Object.assign(fs, {
    lstat(file: PathLike, done: (error: Error | null, stats: Stats) => void) {
      lstat(file, (error, stats) => done(error, withLinkType(file, stats)))
    },
    unlink(file: PathLike, done: (error: Error | null) => void) {
      if (targetOf(file) === undefined) unlink(file, done)
      else askLinux('unlink', String(file)).then(() => done(null), done)
    },
  })
}

/** This file is the program `git`. */
function addGit(): void {
  const { spawn } = childProcess
  Object.assign(childProcess, {
    spawn: (command: string, args: string[], options: SpawnOptions) =>
      command === 'git'
        ? spawn(process.execPath, [__filename, ...args], options)
        : spawn(command, args, options),
  })
  if (process.argv[1] !== __filename) return
  void askLinux('git', ...process.argv.slice(2)).then(output => process.stdout.write(output))
}

net.Socket.prototype.setKeepAlive = function () {
  return this
}
addJunctions()
addGit()

/** Subjects, and their spellings. kafka/principals.test.ts compares those of Kafka with Kafka. */
import { CN, STRING, type Subject } from '../../../test/support/authority.ts'

const [C, O, OU, STREET] = ['2.5.4.6', '2.5.4.10', '2.5.4.11', '2.5.4.9']
const [UID, DC] = ['0.9.2342.19200300.100.1.1', '0.9.2342.19200300.100.1.25']
const EMAIL = '1.2.840.113549.1.9.1'

export interface Spelled {
  readonly subject: Subject
  readonly kafka: string
  /** Where Kafka on Java 17 differs. */
  readonly java17?: string
  /** Where release 0.3.0 differs. */
  readonly old?: string
}

export const SUBJECTS = {
  plain: {
    subject: [
      [[C, 'DE', STRING.printable]],
      [['2.5.4.8', 'Hessen']],
      [['2.5.4.7', 'Gießen']],
      [[CN, '茶 😀']],
    ],
    kafka: 'CN=茶 😀,L=Gießen,ST=Hessen,C=DE',
  },
  directory: {
    subject: [[[DC, 'example', STRING.ia5]], [[UID, 'bob']]],
    kafka: 'UID=bob,DC=example',
  },
  email: {
    subject: [[[CN, 'till']], [[EMAIL, 'a@b', STRING.ia5]]],
    kafka: '1.2.840.113549.1.9.1=#1603614062,CN=till',
    old: 'emailAddress=a@b,CN=till',
  },
  person: {
    subject: [
      [['2.5.4.5', '42', STRING.printable]],
      [['2.5.4.12', 'Dr']],
      [['2.5.4.4', 'Li']],
      [[STREET, 'Main']],
    ],
    kafka: 'STREET=Main,2.5.4.4=#0c024c69,2.5.4.12=#0c024472,2.5.4.5=#13023432',
    old: 'street=Main,SN=Li,title=Dr,serialNumber=42',
  },
  unknown: {
    subject: [
      [['2.25.329800735698586629295641978511506172918', 'x']],
      [['2.999.1', 'y'.repeat(130)]],
    ],
    kafka: `2.999.1=#0c8182${'79'.repeat(130)},2.25.329800735698586629295641978511506172918=#0c0178`,
    old: `2.999.1=${'y'.repeat(130)},2.25.329800735698586629295641978511506172918=x`,
  },
  signs: {
    subject: 'a=b#c,d+e<f>g;h"i\\j',
    kafka: String.raw`CN=a\=b\#c\,d\+e\<f\>g\;h\"i\\j`,
    old: String.raw`CN=a=b#c\,d\+e\<f\>g\;h\"i\\j`,
  },
  blanks: { subject: '  a b  ', kafka: String.raw`CN=\ \ a b\ \ `, old: String.raw`CN=\  a b \ ` },
  controls: { subject: '\ra\nb\0c', kafka: 'CN=\\\ra\nb\\00c', old: String.raw`CN=\0Da\0Ab\00c` },
  twoValues: {
    subject: [
      [[O, 'Shop']],
      [
        [CN, 'a'],
        [OU, 'b + c'],
      ],
    ],
    kafka: String.raw`CN=a+OU=b \+ c,O=Shop`,
  },
  unsorted: {
    subject: [
      [
        [OU, 'long name'],
        [CN, 'a'],
      ],
    ],
    kafka: 'OU=long name+CN=a',
  },
  bmp: {
    subject: [[[CN, Buffer.from('ab', 'utf16le').swap16(), STRING.bmp]]],
    kafka: 'CN=ab',
    java17: String.raw`CN=\00a\00b`,
  },
  t61: {
    subject: [[[CN, Buffer.from('Müller', 'latin1'), STRING.t61]]],
    kafka: 'CN=Müller',
    java17: 'CN=M\ufffdller',
  },
  universal: {
    subject: [[[CN, Buffer.of(0, 0, 0, 0x78), STRING.universal]]],
    kafka: 'CN=#1c0400000078',
    old: 'CN=x',
  },
  numeric: { subject: [[[CN, '42', STRING.numeric]]], kafka: 'CN=#12023432', old: 'CN=42' },
} satisfies Record<string, Spelled>

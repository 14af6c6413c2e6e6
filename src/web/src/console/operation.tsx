// The dialog that explains a change, asks for its values, and makes it.

import type { ComponentProps, JSX } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { signal } from "@preact/signals";
import { Icon } from "../shared/ui";
import { ApiError, change, HOME, homeAnswers, hostOf, newKey, source, type Change } from "./api";
import { isInControl, phaseObstacle } from "./mode";
import { lacking, type Right } from "./session";
import { Curl, Failure, refresh } from "./ui";

export interface Field {
  name: string;
  label: string;
  initial?: string;
  placeholder?: string;
  /** The form of a valid value, as a regular expression. */
  pattern?: string;
  /** Why a value is invalid, or `null`. */
  fault?: (value: string) => string | null;
  optional?: boolean;
  /** The only valid value. The user types it to confirm a loss. */
  expected?: string;
}

export type Values = Readonly<Record<string, string>>;

export interface Operation {
  /** The question in the title, such as `Make node 2 the leader?` */
  title: string;
  /** The loss that the change may cause. */
  warning?: string;
  /** The effects, one paragraph each. */
  effects: string[];
  fields?: Field[];
  /** The word on the button. */
  verb: string;
  danger?: boolean;
  /** The role that the change needs. `admin` by default. */
  needs?: Right;
  /** The only node that can make the change, if it is not the page's own. */
  elsewhere?: string;
  change: Change | ((values: Values) => Change);
  /** Whether the request is repeated while its answer has `more`. */
  repeats?: boolean;
  /** The reason in a successful answer why nothing was changed, if it has one. */
  failure?: (answer: any) => string | undefined;
  onDone?: (values: Values) => void;
}

const pending = signal<{ id: string; operation: Operation } | null>(null);

/** Asks for a confirmation, and then makes the change. */
export const propose = (operation: Operation): void => { pending.value = { id: newKey(), operation }; };

/** A button for a change of the metadata. It is absent in the phases that refuse all such changes. */
export const Action = (props: ComponentProps<"button">): JSX.Element | null => (isInControl() ? <button {...props} /> : null);

const dismiss = (): void => { pending.value = null; };

/** Whether the cluster has refused a change. It would repeat that answer for the same key, even after a repair. */
const isFinal = (error: unknown): boolean => error instanceof ApiError && [400, 404, 409].includes(error.problem.status);

function Dialog({ operation }: { operation: Operation }): JSX.Element {
  const { fields = [], elsewhere } = operation;
  const dialog = useRef<HTMLDialogElement>(null);
  const [values, setValues] = useState<Values>(() => Object.fromEntries(fields.map((field) => [field.name, field.initial ?? ""])));
  const [state, setState] = useState<{ key: string; busy: boolean; fault?: string; error?: unknown }>(() => ({ key: newKey(), busy: false }));
  useLayoutEffect(() => dialog.current!.showModal(), []);
  const request = typeof operation.change === "function" ? operation.change(values) : operation.change;
  // The phase may change while the dialog is open. It does not concern the nodes themselves.
  const forbidden = lacking(operation.needs ?? "admin") ?? (request.path.startsWith("/cluster/") ? null : phaseObstacle());
  const [fault] = fields.flatMap((field) => {
    const text = field.fault?.(values[field.name]);
    return text ? `${field.label}: ${text}` : [];
  });
  const isConfirmed = fields.every(({ name, expected }) => expected === undefined || values[name] === expected);
  const isReady = isConfirmed && !state.busy && !elsewhere && !forbidden && homeAnswers.value;
  const submit = async (event: Event): Promise<void> => {
    event.preventDefault();
    if (!isReady) return;
    let { key } = state;
    setState({ key, busy: !fault, fault });
    if (fault) return;
    try {
      let answer;
      while ((answer = await change(request, key))?.more && operation.repeats && dialog.current?.open) key = newKey();
      const failure = operation.failure?.(answer);
      if (failure) return setState({ key: newKey(), busy: false, fault: failure });
      dialog.current?.close();
      operation.onDone?.(values);
      refresh();
    } catch (error) {
      // After an unknown outcome the same key is sent again, so a second attempt is safe.
      setState({ key: isFinal(error) ? newKey() : key, busy: false, error });
    }
  };
  return (
    <dialog ref={dialog} class={operation.danger ? "dangerous" : ""} aria-labelledby="operation"
      onClose={() => { if (pending.value?.operation === operation) dismiss(); }}>
      <form onSubmit={submit}>
        <h2 id="operation">{operation.title}</h2>
        {operation.warning && <p class="warning"><Icon name="TriangleAlert" /> <strong>{operation.warning}</strong></p>}
        {operation.effects.map((effect) => <p>{effect}</p>)}
        {fields.map((field) => (
          <label class="field">
            {field.label}
            <input type="text" value={values[field.name]} placeholder={field.placeholder} pattern={field.pattern} required={!field.optional}
              readOnly={state.busy} spellcheck={false} autocapitalize="off" autocomplete="off"
              onInput={(event) => { setValues({ ...values, [field.name]: event.currentTarget.value }); setState({ key: newKey(), busy: false }); }} />
          </label>
        ))}
        {state.fault && <p class="failure" role="alert"><Icon name="TriangleAlert" /> {state.fault}</p>}
        {!fault && <Curl path={request.path} change={request} origin={elsewhere} />}
        {elsewhere && <p><a href={`${elsewhere}/${location.hash}`}>Open the page of {hostOf(elsewhere)}</a></p>}
        {forbidden && <p class="failure"><Icon name="TriangleAlert" /> {forbidden}</p>}
        {!homeAnswers.value && (
          <p class="failure"><Icon name="TriangleAlert" /> <span>
            The node of this page, {hostOf(HOME)}, does not answer. Browsers send changes only to that node.{" "}
            <a href={`${source.value}/${location.hash}`}>Continue on the page of {hostOf(source.value)}</a>
          </span></p>
        )}
        <Failure error={state.error} silence="The node of this page did not answer. The change may or may not have been made. You can safely try again." />
        <footer>
          <button type="button" autofocus={!fields.length} onClick={() => dialog.current!.close()}>Cancel</button>
          <button class={operation.danger ? "danger" : "primary"} disabled={!isReady}>{state.busy ? "Working …" : operation.verb}</button>
        </footer>
      </form>
    </dialog>
  );
}

/** The dialog of the proposed operation, if there is one. */
export const Confirmation = (): JSX.Element | null => pending.value && <Dialog key={pending.value.id} operation={pending.value.operation} />;

// A dialog belongs to the page that opened it.
addEventListener("hashchange", dismiss);

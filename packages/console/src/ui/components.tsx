/** The base components of both pages. Importing this file loads the design tokens and base styles. */
import "./base.css";
import type { ButtonHTMLAttributes, ComponentChildren } from "preact";
import { useId } from "preact/hooks";
import { Icon, type IconName } from "./icon.js";
import { chooseTheme, theme } from "./theme.js";

export type Tone = "neutral" | "accent" | "good" | "warn" | "bad";

interface WithChildren {
  readonly children?: ComponentChildren;
}

type ButtonProps = ButtonHTMLAttributes<HTMLButtonElement> & {
  readonly variant?: "normal" | "primary" | "danger" | "quiet";
  readonly icon?: IconName;
  /** The accessible name and tooltip of a button that shows only an icon. */
  readonly label?: string;
};

const DISABLED = { "aria-disabled": true, onClick: (event: Event) => event.preventDefault() };

/** A disabled button stays focusable, because a button that disables itself would otherwise lose the keyboard's focus. */
export function Button({ variant = "normal", icon, label, disabled, children, ...rest }: ButtonProps) {
  const shape = children === undefined ? " icon-only" : "";
  return (
    <button
      type="button"
      class={`button ${variant}${shape}`}
      aria-label={label}
      title={label}
      {...rest}
      {...(disabled === true && DISABLED)}
    >
      {icon !== undefined && <Icon name={icon} />}
      {children}
    </button>
  );
}

/** The bar at the top of a page. The children are its controls. */
export function AppHeader({ page, children }: WithChildren & { readonly page: string }) {
  const other = theme.value === "dark" ? "light" : "dark";
  return (
    <header class="app-header">
      <h1>
        <svg width="20" height="20" viewBox="0 0 20 20" fill="currentColor" aria-hidden="true">
          <circle cx="10" cy="5" r="3.6" />
          <circle cx="4.4" cy="14.6" r="3.6" />
          <circle cx="15.6" cy="14.6" r="2.9" fill="none" stroke="currentColor" stroke-width="1.4" />
        </svg>
        Quorate <span>{page}</span>
      </h1>
      {children}
      <Button
        variant="quiet"
        icon={other === "dark" ? "moon" : "sun"}
        label={`Use the ${other} theme`}
        onClick={() => chooseTheme(other)}
      />
    </header>
  );
}

interface PanelProps extends WithChildren {
  readonly title: string;
  /** Shown at the right of the title. */
  readonly aside?: ComponentChildren;
  /** Removes the padding, for lists and tables. */
  readonly flush?: boolean;
  readonly class?: string;
}

export function Panel({ title, aside, flush = false, class: name = "", children }: PanelProps) {
  const id = useId();
  return (
    <section class={`panel ${name}`} aria-labelledby={id}>
      <div class="panel-header">
        <h2 id={id} tabIndex={-1}>
          {title}
        </h2>
        {aside}
      </div>
      <div class={flush ? "panel-body flush" : "panel-body"}>{children}</div>
    </section>
  );
}

export function Badge({ tone = "neutral", children }: WithChildren & { readonly tone?: Tone }) {
  return (
    <span class="badge" data-tone={tone}>
      {children}
    </span>
  );
}

const NOTICE_ICONS: Readonly<Record<Tone, IconName>> = {
  neutral: "info",
  accent: "info",
  good: "check",
  warn: "alert",
  bad: "alert",
};

interface NoticeProps extends WithChildren {
  readonly tone: Tone;
  readonly title: string;
  readonly onDismiss?: () => void;
}

/** A message that screen readers announce: at once if its tone is "bad", and otherwise at the next pause. */
export function Notice({ tone, title, onDismiss, children }: NoticeProps) {
  return (
    <div class="notice" data-tone={tone} role={tone === "bad" ? "alert" : "status"}>
      <Icon name={NOTICE_ICONS[tone]} />
      <div>
        <strong>{title}</strong>
        {children}
      </div>
      {onDismiss !== undefined && <Button icon="close" label="Dismiss" onClick={onDismiss} />}
    </div>
  );
}

/** Stands in for content that is missing or still loading. */
export function Empty({ children }: WithChildren) {
  return <p class="empty">{children}</p>;
}

export type Field = readonly [name: string, value: string | number];

const WIDE_FIELD = 20;

/** Names and values in as many columns as fit. A long field takes a whole row. */
export function Fields({ fields }: { readonly fields: readonly Field[] }) {
  return (
    <dl class="fields mono">
      {fields.map(([name, value]) => (
        <div key={name} class={`${name}${value}`.length > WIDE_FIELD ? "wide" : undefined}>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  );
}

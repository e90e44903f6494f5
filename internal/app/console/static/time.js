// Writes times in the reader's time zone.

const relative = new Intl.RelativeTimeFormat("en", { style: "narrow" });
/** @type {[Intl.RelativeTimeFormatUnit, number][]} */
const units = [["day", 86400], ["hour", 3600], ["minute", 60], ["second", 1]];

/** @param {ParentNode} content */
export function describeTimes(content) {
  content.querySelectorAll("time").forEach(describeTime);
}

/** @param {HTMLTimeElement} element */
function describeTime(element) {
  const time = new Date(element.dateTime);
  const seconds = (time.getTime() - Date.now()) / 1000;
  const unit = units.find(([, length]) => Math.abs(seconds) >= 2 * length);
  element.textContent = unit ? relative.format(Math.trunc(seconds / unit[1]), unit[0]) : "just now";
  element.title = time.toLocaleString(undefined, { dateStyle: "medium", timeStyle: "long" });
}

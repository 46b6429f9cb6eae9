#include "runtime/node/crashes/pause_rules.hpp"

#include <algorithm>

namespace understudy {

bool request_pause::covers(const work_subject& request) const {
  if (scope == pause_scope::everybody) return true;
  if (scope == pause_scope::sender && request.sender == latest->subject.sender) return true;
  return std::ranges::count(keys, request.id) > 0;
}

std::optional<request_pause> find_pause(std::span<const crash_record> crashes,
                                        std::string_view handler, time_point now) {
  const auto is_evidence = [label = handler.substr(0, crash_label_bytes_max)](const auto& crash) {
    return crash.subject.kind == work_subject::category::request && !crash.is_resumed &&
           crash.handler == label;
  };

  // Each crash starts the pause anew.
  request_pause pause;
  for (const auto& each : crashes)
    if (is_evidence(each) && (pause.latest == nullptr || each.at > pause.latest->at))
      pause.latest = &each;
  if (pause.latest == nullptr || now >= pause.end()) return std::nullopt;

  // The crashes that still counted at that moment decide how wide the pause is.
  for (const auto& each : crashes) {
    if (!is_evidence(each) || pause.latest->at - each.at >= crash_evidence_length) continue;
    pause.keys.push_back(each.subject.id);
    if (each.subject.sender != pause.latest->subject.sender)
      pause.scope = pause_scope::everybody;
    else if (&each != pause.latest)
      pause.scope = std::max(pause.scope, pause_scope::sender);
  }
  return pause;
}

const char* describe_scope(const request_pause& pause) {
  const bool has_key = pause.latest->subject.key_size > 0;
  switch (pause.scope) {
    case pause_scope::key: return has_key ? "for that key" : "for identical requests";
    case pause_scope::sender: return "for one caller, and for the keys of its crashes";
    case pause_scope::everybody: break;
  }
  return "for all callers";
}

}  // namespace understudy

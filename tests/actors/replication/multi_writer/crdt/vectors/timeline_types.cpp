#include "tests/actors/replication/multi_writer/crdt/vectors/timeline_types.hpp"

#include "tests/actors/replication/multi_writer/crdt/vectors/replica.hpp"

#include <capnp/dynamic.h>

#include <algorithm>
#include <charconv>
#include <map>
#include <optional>
#include <stdexcept>

#include "tests/actors/replication/multi_writer/crdt/vectors/timeline.capnp.h"

namespace understudy::test::vectors {
namespace {

using words = std::vector<std::string>;

std::string text_of(capnp::Text::Reader text) {
  return {text.begin(), text.size()};
}

std::string braced(std::vector<std::string> parts) {
  std::ranges::sort(parts);
  std::string text;
  for (const auto& each : parts) text += (text.empty() ? "" : ",") + each;
  return "{" + text + "}";
}

// -- register and siblings, whose values are uninterpreted bytes

bool write_plain(understudy::record_view& view, const words& step) {
  if (step[0] == "del" && step.size() == 2)
    view.erase(step[1]);
  else if ((step[0] == "set" || step[0] == "put") && step.size() == 3)
    view.put(step[1], step[2]);
  else
    return false;
  return true;
}

std::string show_plain(understudy::record_view& view, const std::string& key) {
  const auto found = view.get(key);
  return found ? std::string{*found} : "nil";
}

std::string show_siblings(understudy::record_view& view, const std::string& key) {
  std::vector<std::string> values;
  for (const auto& each : view.siblings(key)) values.emplace_back(*each);
  return values.empty() ? "nil" : braced(values);
}

// -- counter, and zset, whose members are counters

constexpr std::int64_t one = 1'000'000;
constexpr std::size_t decimals = 6;

std::optional<std::int64_t> decimal_in(std::string text) {
  const auto point = text.find('.');
  const auto given = point == std::string::npos ? 0 : text.size() - point - 1;
  if (given > decimals) return std::nullopt;
  if (point != std::string::npos) text.erase(point, 1);
  text.append(decimals - given, '0');
  std::int64_t number = 0;
  const auto* end = text.data() + text.size();
  const auto [at, error] = std::from_chars(text.data(), end, number);
  if (error != std::errc{} || at != end) return std::nullopt;
  return number;
}

std::string format_decimal(std::int64_t number) {
  std::string text = std::to_string(std::abs(number % one));
  text.insert(0, decimals - text.size(), '0');
  while (!text.empty() && text.back() == '0') text.pop_back();
  const auto whole = (number < 0 ? "-" : "") + std::to_string(std::abs(number / one));
  return text.empty() ? whole : whole + "." + text;
}

bool write_number(understudy::record_view& view, const std::string& operation,
                  const std::string& key, const std::string& amount) {
  const auto number = decimal_in(amount);
  if (!number) return false;
  understudy::record<recorded::Number> record{view, key};
  if (operation == "incr")
    record.edit().setMillionths(record.read().getMillionths() + *number);
  else if (operation == "edit")
    record.edit().setMillionths(*number);
  else if (operation == "set" || operation == "score")
    record.reset().setMillionths(*number);
  else
    return false;
  record.flush();
  return true;
}

bool write_counter(understudy::record_view& view, const words& step) {
  if (step.size() == 3) return write_number(view, step[0], step[1], step[2]);
  if (step[0] != "del" || step.size() != 2) return false;
  view.erase(step[1]);
  return true;
}

std::string show_counter(understudy::record_view& view, const std::string& key) {
  understudy::record<recorded::Number> record{view, key};
  return record.exists() ? format_decimal(record.read().getMillionths()) : "nil";
}

/// Returns the score of each member of the sorted set `key`.
std::map<std::string, std::int64_t> scores_of(understudy::record_view& view,
                                              const std::string& key) {
  std::map<std::string, std::int64_t> found;
  understudy::records<recorded::Number> all{view};
  std::uint32_t next = 0;
  do {
    next = all.scan(next, [&](std::string_view of, recorded::Number::Reader score) {
      if (of.starts_with(key + "/"))
        found.emplace(of.substr(key.size() + 1), score.getMillionths());
    });
  } while (next != 0);
  return found;
}

bool write_scores(understudy::record_view& view, const words& step) {
  const auto key = [&](const std::string& member) { return step[1] + "/" + member; };
  if (step.size() == 4 && (step[0] == "score" || step[0] == "incr"))
    return write_number(view, step[0], key(step[2]), step[3]);
  if (step[0] == "rem" && step.size() == 3) {
    view.erase(key(step[2]));
  } else if (step[0] == "del" && step.size() == 2) {
    for (const auto& [member, score] : scores_of(view, step[1])) view.erase(key(member));
  } else {
    return false;
  }
  return true;
}

std::string show_scores(understudy::record_view& view, const std::string& key) {
  std::vector<std::string> parts;
  for (const auto& [member, score] : scores_of(view, key))
    parts.push_back(member + "=" + format_decimal(score));
  return braced(parts);
}

// -- set

bool write_set(understudy::record_view& view, const words& step) {
  understudy::record<recorded::Members> record{view, step[1]};
  if (step[0] == "del" && step.size() == 2) {
    record.erase();
    return true;
  }
  if ((step[0] != "add" && step[0] != "rem") || step.size() != 3) return false;
  std::vector<std::string> members;
  for (const auto each : record.read().getMembers()) members.push_back(text_of(each));
  const auto at = std::ranges::find(members, step[2]);
  if (step[0] == "rem" && at == members.end()) return true;
  if (step[0] == "rem") members.erase(at);
  if (step[0] == "add" && at == members.end()) members.push_back(step[2]);
  auto list = record.edit().initMembers(static_cast<unsigned>(members.size()));
  for (unsigned i = 0; i < list.size(); ++i) list.set(i, members[i].c_str());
  record.flush();
  return true;
}

std::string show_set(understudy::record_view& view, const std::string& key) {
  understudy::record<recorded::Members> record{view, key};
  std::vector<std::string> members;
  for (const auto each : record.read().getMembers()) members.push_back(text_of(each));
  return braced(members);
}

// -- map

bool write_map(understudy::record_view& view, const words& step) {
  understudy::record<recorded::Fields> record{view, step[1]};
  if (step[0] == "del" && step.size() == 2) {
    record.erase();
    return true;
  }
  const bool puts = (step[0] == "put" || step[0] == "add") && step.size() == 4;
  if (!puts && (step[0] != "rem" || step.size() != 3)) return false;
  std::map<std::string, std::string> fields;
  for (const auto each : record.read().getFields())
    fields[text_of(each.getName())] = text_of(each.getValue());
  if (puts)
    fields[step[2]] = step[3];
  else if (fields.erase(step[2]) == 0)
    return true;
  auto list = record.edit().initFields(static_cast<unsigned>(fields.size()));
  unsigned at = 0;
  for (const auto& [name, value] : fields) {
    list[at].setName(name);
    list[at++].setValue(value);
  }
  record.flush();
  return true;
}

std::string show_map(understudy::record_view& view, const std::string& key) {
  understudy::record<recorded::Fields> record{view, key};
  std::vector<std::string> fields;
  for (const auto each : record.read().getFields())
    fields.push_back(text_of(each.getName()) + "=" + text_of(each.getValue()));
  return braced(fields);
}

// -- existence

/// Implements the type "existence". Maps the column names of one timeline to the fields of a Row.
class row_type {
 public:
  bool write(understudy::record_view& view, const words& step) {
    understudy::record<recorded::Row> record{view, step[1]};
    if (step[0] == "del" && step.size() == 2) {
      record.erase();
      return true;
    }
    if (step[0] != "put" || step.size() != 4) return false;
    const capnp::DynamicStruct::Builder row = record.edit();
    set(row, column_of(step[2]), step[3]);
    record.flush();
    return true;
  }

  std::string show(understudy::record_view& view, const std::string& key) const {
    understudy::record<recorded::Row> record{view, key};
    if (!record.exists()) return "nil";
    std::vector<std::string> columns;
    const capnp::DynamicStruct::Reader row = record.read();
    for (unsigned at = 0; at < names_.size(); ++at)
      if (const auto column = row.getSchema().getFields()[at]; row.has(column))
        columns.push_back(names_[at] + "=" + text_of(row.get(column).as<capnp::Text>()));
    return braced(columns);
  }

 private:
  static void set(capnp::DynamicStruct::Builder row, unsigned column, const std::string& value) {
    const auto all = row.getSchema().getFields();
    if (column >= all.size()) throw std::invalid_argument{"a row has at most 16 columns"};
    row.set(all[column], value.c_str());
  }
  unsigned column_of(const std::string& name) {
    const auto at = std::ranges::find(names_, name) - names_.begin();
    if (at == std::ssize(names_)) names_.push_back(name);
    return static_cast<unsigned>(at);
  }

  words names_;
};

// -- expiry

bool is_live(understudy::record_view& view, understudy::record<recorded::Expiring>& record) {
  const auto until = record.read().getExpiresMillis();
  return record.exists() && (until == 0 || until > view.now_ms());
}

bool write_expiring(understudy::record_view& view, const words& step) {
  understudy::record<recorded::Expiring> record{view, step[1]};
  if (step[0] == "del" && step.size() == 2) {
    record.erase();
  } else if (step[0] == "set" && step.size() == 3) {
    record.reset().setValue(step[2]);
  } else if (step[0] == "expire" && step.size() == 3) {
    const auto seconds = decimal_in(step[2]);
    if (!seconds) return false;
    if (is_live(view, record))
      record.edit().setExpiresMillis(view.now_ms() + *seconds / one * second_ms);
  } else if (step[0] == "persist" && step.size() == 2) {
    if (is_live(view, record)) record.edit().setExpiresMillis(0);
  } else {
    return false;
  }
  record.flush();
  return true;
}

std::string show_expiring(understudy::record_view& view, const std::string& key) {
  understudy::record<recorded::Expiring> record{view, key};
  if (!is_live(view, record)) return "nil";
  const auto until = record.read().getExpiresMillis();
  const auto left = until == 0 ? "never" : std::to_string((until - view.now_ms()) / second_ms);
  return text_of(record.read().getValue()) + " ttl=" + left;
}

template <class T>
understudy::crdt::merge_plans plans_of() {
  understudy::service s{"timeline"};
  s.kind<T>("");
  auto value = understudy::crdt::merge_plans::from_service(s, understudy::conflict_policy::newest);
  if (!value) throw std::logic_error{value.error().text};
  return *value;
}

understudy::crdt::merge_plans all_versions() {
  return *understudy::crdt::merge_plans::from_service(understudy::service{"timeline"},
                                                      understudy::conflict_policy::siblings);
}

}  // namespace

std::optional<timeline_type> make_timeline_type(const std::string& name) {
  static const std::map<std::string, timeline_type> types{
      {"register", {write_plain, show_plain}},
      {"siblings", {write_plain, show_siblings, all_versions()}},
      {"counter", {write_counter, show_counter, plans_of<recorded::Number>()}},
      {"zset", {write_scores, show_scores, plans_of<recorded::Number>()}},
      {"set", {write_set, show_set, plans_of<recorded::Members>()}},
      {"map", {write_map, show_map, plans_of<recorded::Fields>()}},
      {"expiry", {write_expiring, show_expiring, plans_of<recorded::Expiring>()}},
  };
  if (name == "existence") {
    const auto rows = std::make_shared<row_type>();
    return timeline_type{[rows](understudy::record_view& view, const words& step) {
                           return rows->write(view, step);
                         },
                         [rows](understudy::record_view& view, const std::string& key) {
                           return rows->show(view, key);
                         },
                         plans_of<recorded::Row>()};
  }
  const auto at = types.find(name);
  if (at == types.end()) return std::nullopt;
  return at->second;
}

}  // namespace understudy::test::vectors

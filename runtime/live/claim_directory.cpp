#include "runtime/live/live_disk.hpp"
#include "runtime/ports/whole_file.hpp"

#include <algorithm>
#include <string_view>

namespace understudy {

namespace {

constexpr std::string_view format_line = "understudy data directory, format 1\n";
constexpr std::string_view format_prefix = "understudy data directory, format ";

std::string identity_text(const std::string& cluster, const std::string& node) {
  std::string text{format_line};
  text.append("cluster ").append(cluster).append("\nnode ").append(node).append("\n");
  return text;
}

failure wrong_owner_error(const live_disk& storage, const std::string& found,
                          const std::string& expected) {
  return {errc::wrong_owner,
          "data directory " + storage.directory() + " " + found + ", so " + expected +
              " cannot use it; set 'data' to another directory, or move this directory away"};
}

// Returns true for files that may exist in an unclaimed data directory: files that the file system
// creates, and leftovers of an interrupted claim.
bool is_ignorable_file(const std::string& name) {
  return name == "lock" || name == "identity.new" || name == "lost+found" ||
         name.starts_with("cluster_id");
}

// Returns the text between `prefix` and the end of the line, or an empty string if `prefix` does
// not occur.
std::string identity_field(std::string_view text, std::string_view prefix) {
  auto position = text.find(prefix);
  if (position == std::string_view::npos) return {};
  auto rest = text.substr(position + prefix.size());
  return std::string{rest.substr(0, rest.find('\n'))};
}

status check_identity(const live_disk& storage, const std::string& text,
                      const std::string& expected, const std::string& requester) {
  if (text == expected) return done{};
  if (!text.starts_with(format_prefix))
    return wrong_owner_error(storage, "has an unreadable identity file", requester);
  if (!text.starts_with(format_line))
    return failure{errc::newer_format,
                   "data directory " + storage.directory() +
                       " was written by a newer version of the program; upgrade the program"};
  auto found = "belongs to node " + identity_field(text, "\nnode ") + " of cluster " +
               identity_field(text, "\ncluster ");
  return wrong_owner_error(storage, found, requester);
}

}  // namespace

status claim_directory(live_disk& storage, const std::string& cluster, const std::string& node) {
  auto expected = identity_text(cluster, node);
  auto requester = "node " + node + " of cluster " + cluster;
  auto text = read_whole_file(storage, "identity", 4096);
  if (text) return check_identity(storage, *text, expected, requester);
  if (text.error().code != errc::not_found) return text.error();
  auto names = storage.list("");
  if (!names) return names.error();
  if (!std::all_of(names->begin(), names->end(), is_ignorable_file))
    return wrong_owner_error(storage, "holds other files", requester);
  return replace_file(storage, "identity", expected);
}

}  // namespace understudy

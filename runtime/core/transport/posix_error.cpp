#include "runtime/core/transport/posix_error.hpp"

#include <system_error>

namespace understudy {

namespace {

errc code_of(int error_number) {
  switch (error_number) {
    case ENOSPC:
    case EDQUOT: return errc::disk_full;
    case ENOENT: return errc::not_found;
    default: return errc::io_failed;
  }
}

}  // namespace

failure posix_failure(std::string_view action, std::string_view path, int error_number) {
  return {code_of(error_number), "cannot " + std::string{action} + " " + std::string{path} + ": " +
                                     std::generic_category().message(error_number)};
}

}  // namespace understudy

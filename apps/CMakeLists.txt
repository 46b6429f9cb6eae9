foreach(folder cli balance counter guard kv lab tags)
  add_subdirectory(${folder})
endforeach()

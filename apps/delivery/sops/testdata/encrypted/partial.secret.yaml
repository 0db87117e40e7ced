# A comment
apiVersion: v1
kind: Secret
metadata:
    name: db
stringData:
    #ENC[AES256_GCM,data:c2lOwFpeZAkWAByMKFrkjfVSGWBu,iv:qlVhKnPw02vEvilf4hZMBgT2cIwpkQQuPCOaKK9Zp5g=,tag:/b1exwNVkXiZOWgP1tD3IA==,type:comment]
    password: ENC[AES256_GCM,data:fIHl6dTdBvOrOgp7Gw==,iv:kdDXc2a0v/Y/u2S8c0XmYSKxnZQmlQ3eE4qP2KnKLUU=,tag:buISgTfWc9w4k4oi5NcHHg==,type:str] #ENC[AES256_GCM,data:a+1o97qtjBx8DEK942R2,iv:RJPjcKx5kih54kwGq4noHq016yz6UFpPS7Lw1mGNu3w=,tag:nu9RM2tpfP+5ZDlvFAfCbg==,type:comment]
    pin: ENC[AES256_GCM,data:/WIQYQ==,iv:ScBSTnN07T97pYhS+Lt4NL6DoWjPwOFb/tcCCCvQ/gM=,tag:M8V9X81DD9FFhewqBcAaRw==,type:str]
    answer: ENC[AES256_GCM,data:Y6Bn,iv:Q/pPnm4r2rith0WHLBMmGcjyI7FiX7uuRiRQoCXN/fk=,tag:jfiQY8ry8ElKEJqMBfFpVw==,type:str]
    empty: ""
    indented: ENC[AES256_GCM,data:/iaw7Z1NF4b1QQ==,iv:2+vqDx/050M1FcS+PeB3ZD2Hc615LmtsPsNllCpNjT8=,tag:eJIQYbdzCT/13byXF92+rw==,type:str]
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBlYUdqSGE1SXRFdjFQQ21Z
            L2VQaUplM2FjQUpjeE41ZUJxU0UxZXR2bFZJCkNteU14UHQ3N1pjQmprRVllaXpi
            eXNSWWRCVnhhNHNvRDZBa1VKY1hsMDAKLS0tIEo0d245bXlaL3NtaVNZcFl0Q0Y1
            RkxMeDBVQlVRdGZZalNON20vR2ZZYTAK5tvB3PXdoh0J0XOUh2LtsHjIOSp+nCPH
            0wq//ufLjYu2deJ7picNiP/SWWOo89U18IfoS8x995EmXQpzmJEhhw==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1jthpydcdwapnsu86uj7frh4dq09xdvhkx46j9sh755nyz8jj7drsd7w72r
    encrypted_regex: ^(data|stringData)$
    lastmodified: "2026-12-26T15:13:49Z"
    mac: ENC[AES256_GCM,data:8N41EKOCAyd+e7kjMZTMU/awsdi0oqtZRVk/S+PnVxKz5pHBmVE4CWkrmg68ujBvVX5DLqCYDHQtGeslvqxhnC2y3Q8ESgOQOlEGSTUN9btqq6uqtkeN+j0nqfSBfcbtsgvSrK051fiVh/arAhvSt5PJnk1cauELtdCT1Mqr+8k=,iv:XDdTeA2KQcJA7RzrJPMkjx3P+WT67NRFwjFA0vihm4U=,tag:Scwitxmb1I9sfBXv+oqUQg==,type:str]
    mac_only_encrypted: true
    version: 3.13.1
---
apiVersion: v1
kind: Secret
metadata:
    name: mail
stringData:
    key: ENC[AES256_GCM,data:jDhz5XfzH4uN8aLf7HwHT7JKN01lcEw=,iv:rHQ1qx8Eehe6HmC2DaGF3eYbUs/PWEdDmVxUJLt4i1k=,tag:NKM1Sa6hsdvroinDRVkn2Q==,type:str]
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBlYUdqSGE1SXRFdjFQQ21Z
            L2VQaUplM2FjQUpjeE41ZUJxU0UxZXR2bFZJCkNteU14UHQ3N1pjQmprRVllaXpi
            eXNSWWRCVnhhNHNvRDZBa1VKY1hsMDAKLS0tIEo0d245bXlaL3NtaVNZcFl0Q0Y1
            RkxMeDBVQlVRdGZZalNON20vR2ZZYTAK5tvB3PXdoh0J0XOUh2LtsHjIOSp+nCPH
            0wq//ufLjYu2deJ7picNiP/SWWOo89U18IfoS8x995EmXQpzmJEhhw==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1jthpydcdwapnsu86uj7frh4dq09xdvhkx46j9sh755nyz8jj7drsd7w72r
    encrypted_regex: ^(data|stringData)$
    lastmodified: "2026-12-26T15:13:49Z"
    mac: ENC[AES256_GCM,data:8N41EKOCAyd+e7kjMZTMU/awsdi0oqtZRVk/S+PnVxKz5pHBmVE4CWkrmg68ujBvVX5DLqCYDHQtGeslvqxhnC2y3Q8ESgOQOlEGSTUN9btqq6uqtkeN+j0nqfSBfcbtsgvSrK051fiVh/arAhvSt5PJnk1cauELtdCT1Mqr+8k=,iv:XDdTeA2KQcJA7RzrJPMkjx3P+WT67NRFwjFA0vihm4U=,tag:Scwitxmb1I9sfBXv+oqUQg==,type:str]
    mac_only_encrypted: true
    version: 3.13.1
